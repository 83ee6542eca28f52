package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/remedy"
)

// install implements `weft install`.
func (p program) install() *cobra.Command {
	c := &cobra.Command{
		Use: "install [KEY=VALUE...]", Short: "Install or upgrade the plugin and this command", Args: cobra.ArbitraryArgs,
		Long: `Install the plugin that came with this command, in a bundle or a package, and enable it with the
given settings. An installed plugin is upgraded, and keeps its records and its other settings. The
command is copied to /usr/local/bin, unless a package has it or that directory is read-only.
Its manual, man pages and completion go to /usr/local/share, or to the prefix of --bin-dir.
As with weft set, SECRET=- reads the password from standard input.

Before an upgrade, it names the networks and containers of this host that need a step from you. To
see only that, add --dry-run. For a plugin older than the last release, it names the sections of the
changelog to read. Then, or if a step must come first, it asks at a terminal, unless you add --yes.

Damaged files of the plugin are replaced. If the power fails before the command ends, repeat it.

It refuses to replace a plugin that has a higher version number, or one below 1.2.0 while containers
run on its networks. See docs/upgrade.md.

A first installation takes three settings from Docker, unless you give them: POOLS from
default-address-pools, HOST_BINDING from the host_binding_ipv4 in default-network-opts, and
HOST_FIREWALL=true from "iptables": false. With --swarm, it takes only the last.

With --swarm, the plugin is weft-swarm, with SCOPE=global. It can run beside the ordinary one. The
command asks whether it may have Docker's socket. With --yes or without a terminal, only
--docker-socket grants it.

Before it changes anything, it checks that the kernel has nftables with what weft's rules need.

If firewalld runs, weft's bridges and encrypted tunnels join its zone trusted, so that containers
reach the outside and the host. That opens nothing to the LAN. Bridges that you have named stay out.

If dhcpcd, ConnMan or systemd-networkd would configure weft's interfaces, they are excluded in its
configuration. No link goes down. ConnMan reads the change only when you restart it.

With systemd, the units weft-resolv.path and weft-resolv.service give the plugin a copy of
/etc/resolv.conf whenever that changes, so that weft's DNS asks the same servers as the host. A
drop-in for nftables.service leaves weft's rules out when that loads a saved firewall at boot.
Another keeps weft's tables in place during systemctl reload nftables.

If a step fails, or you press Ctrl-C, the earlier ones are undone. An upgrade that works stays, even
if new settings then fail. The command ends with weft doctor, whose findings do not change the exit
code. To remove everything again, type weft uninstall --all.`,
		Example: `  sudo weft-plugin/weft install
  sudo weft-plugin/weft install --docker-socket METRICS=:9793
  sudo weft-plugin/weft install --swarm`,
	}
	c.SetFlagErrorFunc(flagErrorWithoutValue)
	withSocket := c.Flags().Bool("docker-socket", false, "let the plugin see containers' names; whoever controls the plugin then controls the host")
	forSwarm := c.Flags().Bool("swarm", false, "install the plugin for a swarm's networks, as weft-swarm")
	yes := c.Flags().BoolP("yes", "y", false, "upgrade without asking")
	findTarget := p.installTargetFlags(c)
	newRunner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) > 0 && isBundleArchive(args[0]) {
			return usageErrorf("install %s: a bundle installs itself; type %s, then weft-plugin/weft install", args[0], steps.Line("tar", "-xzf", args[0]))
		}
		given, err := p.parseSettings(c.Context(), args)
		if err != nil {
			return err
		}
		if _, hasSource := given[settings.EngineSource]; hasSource && c.Flags().Changed("docker-socket") {
			return usageErrorf("--docker-socket and engine.source=: both choose the socket; write one of them")
		}
		if *forSwarm {
			if err := expandSwarmFlag(c.Flags(), given); err != nil {
				return err
			}
		}
		t, err := findTarget()
		if err != nil {
			return err
		}
		if *withSocket {
			given[settings.EngineSource] = t.docker.Socket
		} else if c.Flags().Changed("docker-socket") {
			given[settings.EngineSource] = ""
		}
		runner := newRunner()
		if *forSwarm {
			if err := p.prepareSwarmNode(c.Context(), t, given, runner.DryRun || *yes); err != nil {
				return err
			}
		}
		return p.runInstall(c.Context(), t, given, runner, *yes)
	}
	return c
}

func isBundleArchive(arg string) bool {
	return strings.HasSuffix(arg, ".tar.gz") && !strings.Contains(arg, "=")
}

func (p program) runInstall(ctx context.Context, t installTarget, given settings.Values, runner steps.Runner, yes bool) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	in := install.Installation{Host: p.settingsHost(t.docker, runner), Name: t.name, Bundle: install.FindBundle(self)}
	in.Confirm = p.upgradeQuestion(yes)
	in.Settings.Values = given
	if given["METRICS"] != "" {
		in.Settings.Verify = p.verifyMetrics
	}
	if err := checkHost(t.engine, in.Host.Warn); err != nil {
		return err
	}
	warnOfSwarmKernel(given, in.Host.Warn)
	if err := p.checkUnderlayExists(ctx, given["UNDERLAY"]); err != nil { // A script may install the VPN after weft.
		in.Host.Warn(err.Error())
	}
	zoneSteps, err := t.firewalld.Install(ctx)
	if err != nil {
		return err
	}
	commandSteps, commandNote := t.command.Install(ctx, self)
	if len(commandSteps) > 0 && !t.binDirSet && t.command.ReadOnly() {
		commandSteps = nil
		commandNote = fmt.Sprintf("%s is read-only, so the command stays at %s. Keep that file, or choose a directory with --bin-dir.",
			filepath.Dir(t.command.Path), self)
		if _, err := os.Stat(t.command.Path); err == nil {
			commandNote += fmt.Sprintf(" %s is another version.", t.command.Path)
		}
		t.command.Path = self
	}
	exclusionSteps := p.exclusions(ctx, t, in.Host.Warn).Install()
	changed, err := in.Run(ctx, slices.Concat(commandSteps, zoneSteps, exclusionSteps))
	if err != nil {
		return err
	}
	// The manual has the version of the installed command, whose messages refer to it.
	if len(commandSteps) > 0 || (t.command.Path != self && t.command.IsCopyOf(self)) {
		manualChanged := installManual(ctx, in, t.command.Path)
		changed = changed || manualChanged
	}
	unitSteps := t.units.Install(ctx)
	if err := runner.Run(ctx, unitSteps...); err != nil { // /etc may be read-only.
		in.Host.Warn(fmt.Sprintf("weft's DNS will not notice if a program replaces /etc/resolv.conf: %v", err))
	}
	dropInSteps := t.dropIn.Install()
	if err := runner.Run(ctx, dropInSteps...); err != nil {
		in.Host.Warn(fmt.Sprintf("a saved firewall with weft's rules may not load at boot (docs/firewall.md, Saving the firewall): %v", err))
	} else if len(dropInSteps) > 0 && !runner.DryRun {
		p.printNote("If you save the firewall with nft list ruleset, nftables.service now starts without weft's rules in it.")
	}
	if !changed && len(unitSteps)+len(dropInSteps) == 0 {
		p.printNote("weft is already installed; nothing is changed.")
	}
	if in.Bundle == "" && len(given) == 0 {
		p.printNote("To upgrade, unpack the new bundle and type weft-plugin/weft install.")
	}
	p.printNote(commandNote)
	if runner.DryRun {
		return nil
	}
	p.manualDir = cmp.Or(install.FindManual(t.command.Current()), p.manualDir)
	if p.manualDir != "" {
		p.printNote("The manual and the examples are in " + p.manualDir + ".")
	}
	if len(zoneSteps) > 0 {
		p.printNote("firewalld now lets containers connect to the outside. Routed networks need a policy too: see docs/routed.md.")
	}
	return p.printInstalled(ctx, t)
}

// printInstalled prints the plugin's version, the findings of `weft doctor`, and what to type next.
func (p program) printInstalled(ctx context.Context, t installTarget) error {
	plugin, err := t.docker.Manage(ctx, t.name)
	if err != nil {
		return err
	}
	status, err := p.fetchStatus(ctx, settings.AdminSocket(plugin))
	if err != nil {
		return err
	}
	p.printNote(fmt.Sprintf("Plugin %s runs version %s (commit %s).\n\n+ weft doctor", plugin.Name, status.Version, status.Commit))
	facts, err := p.collectFacts(ctx, func() ([]string, error) { return p.findSockets(ctx, "") })
	if err != nil {
		return err
	}
	report := documentOf(ctx, facts)
	if err := report.Print(p.adviceOut()); err != nil {
		return err
	}
	for _, note := range t.firewalld.Advice(ctx, ownBridges(facts.Host.Links)) {
		p.printNote("\n" + note)
	}
	current, defaults, err := settings.Read(plugin)
	if err != nil {
		return err
	}
	weft, pluginFlag := p.typedCommand(t), ""
	if t.name != "weft" {
		pluginFlag = " --plugin " + t.name
	}
	forSwarm := current["SCOPE"] == "global"
	if !forSwarm && current[settings.EngineSource] == defaults[settings.EngineSource] { // In a swarm, doctor reports it.
		p.printNote("\nOptional: with Docker's socket, weft knows all names of containers, " + remedy.SocketRisk + ": " +
			weft + " install --docker-socket" + pluginFlag)
	}
	p.printPendingRestarts(facts.Managers)
	if note, blocked := stepBeforeNetworks(report.Findings, weft); blocked {
		p.printNote("\n" + note)
		return nil
	}
	switch {
	case len(status.Networks) > 0:
		p.printNote("\nNext: " + weft + " status")
	case forSwarm:
		p.printSwarmSteps(ctx, plugin.Name, current)
	case t.engine.Rootless():
		p.printNote(fmt.Sprintf("\nNext: docker network create -d %s --ipam-driver %[1]s net1", plugin.Name))
	default:
		p.printNote("\nNext: " + weft + " network create lan --lan" + pluginFlag)
	}
	return nil
}

// stepBeforeNetworks returns what the findings require before the user creates a network.
func stepBeforeNetworks(findings []health.Finding, weft string) (note string, blocked bool) {
	has := func(code health.Code) bool {
		return slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Code == code })
	}
	switch {
	case has(health.KernelUnfit), has(health.PluginFailed):
		return "Fix the errors above before you create a network.", true
	case has(health.NetworkUnknown):
		return "Next: " + weft + " network restore", true
	}
	return "", false
}

// ownBridges returns the names of the bridges that weft has created. Other bridges may lead to the LAN.
func ownBridges(links []hostinfo.Link) (names []string) {
	for _, l := range links {
		if l.Ours && l.Kind == "bridge" {
			names = append(names, l.Name)
		}
	}
	return names
}

// typedCommand returns how the user starts the installed command. On RHEL, sudo's PATH lacks /usr/local/bin.
func (p program) typedCommand(t installTarget) string {
	command := t.command.Current()
	if found, err := exec.LookPath("weft"); err == nil && found == command {
		command = "weft"
	}
	if p.env("SUDO_USER") != "" && !t.engine.Rootless() {
		return "sudo " + command
	}
	return command
}
