package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
)

const networkCreateHelp = `Create a network, and show the Docker command that does it. Without --lan and --overlay, it is a
bridge network on this host, with Docker's default-network-opts for bridges.

With --lan, containers get their own addresses on the LAN, from its DHCP server or from --range.
Interface, subnet and router are those of this host, never of a VPN. On Wi-Fi, the mode is ipvlan.
The host reaches the containers. With --ipv6, they also take IPv6 addresses from the router's
advertisements, and follow when the prefix changes.

With --overlay, the network spans the hosts of a cluster: see weft cluster. Type the same name on
each host. The first chooses subnet and encryption, and the others follow. To join a network that
was made with docker network create, add its -o vni=NUMBER.

For names across hosts, add -o dns=true on each. Aliases, Compose's service names and Docker before
29 need weft install --docker-socket, which gives the plugin full control of Docker. dns=true is
then the default.

You can repeat the command. If the network exists, the exit code is 0 only if it has all that you
ask for, including the policy in effect. Otherwise, the error says what to type.`

// networkCreate implements `weft network create`.
func (p program) networkCreate(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "create NAME", Short: "Create a network on the LAN, across hosts, or on this host", Long: networkCreateHelp, Args: argCount(1, 1),
		Example: `  weft network create lan --lan
  weft network create lan --lan --range 192.168.1.200-192.168.1.220
  weft network create blue --overlay --encrypted`,
	}
	var f create.Flags
	fs := c.Flags()
	fs.BoolVar(&f.LAN, "lan", false, "give containers addresses on this host's LAN")
	fs.StringVar(&f.Range, "range", "", "with --lan: use the addresses `FIRST-LAST` instead of DHCP")
	fs.StringVar(&f.Parent, "parent", "", "with --lan: the `interface`, or a VLAN such as eth0.10")
	fs.BoolVar(&f.IPv6, "ipv6", false, "with --lan: add the IPv6 addresses that the router advertises")
	fs.BoolVar(&f.Overlay, "overlay", false, "connect containers on the hosts of the cluster")
	fs.BoolVar(&f.Encrypted, "encrypted", false, "with --overlay: encrypt traffic between hosts with WireGuard")
	fs.BoolVar(&f.Internal, "internal", false, "let no traffic leave the network")
	fs.StringVar(&f.Subnet, "subnet", "", "the IPv4 `subnet` (default: found automatically)")
	fs.StringVar(&f.Gateway, "gateway", "", "the gateway's `address` (default: found automatically)")
	fs.StringArrayVarP(&f.Options, "opt", "o", nil, "an option of the network, `KEY=VALUE`")
	fs.StringArrayVar(&f.IPAMOptions, "ipam-opt", nil, "an option of its addresses, `KEY=VALUE`")
	pluginName := p.localPluginFlag(c)
	forCompose := fs.Bool("compose", false, "print the block for a Compose file, and create nothing")
	runner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, words []string) (err error) {
		for _, name := range []string{"range", "parent", "subnet", "gateway", "plugin"} {
			if flag := fs.Lookup(name); flag.Changed && strings.TrimSpace(flag.Value.String()) == "" {
				return usageErrorf("--%s: the value is empty; write one, or leave the flag out", name)
			}
		}
		if f.Plugin, err = pluginName(); err != nil {
			return err
		}
		request, err := f.Parse(words[0])
		if err != nil {
			return usageError{err}
		}
		socketChosen := fs.Changed("socket") || fs.Changed("state") || fs.Changed("instance")
		driver, err := p.findDriver(c.Context(), f.Plugin, find, socketChosen)
		if err != nil {
			return err
		}
		command := create.Command{Runner: runner(), Driver: driver.name, HasNames: driver.hasNames, ForSwarm: driver.forSwarm, Survey: driver.survey}
		installation := p.installationAt(driver.socket, "")
		command.Service, command.Instance = installation.Service, installation.Instance
		err = p.adviseFor(driver.socket, p.runCreate(c.Context(), command, driver, request, *forCompose))
		if errors.As(err, new(create.ArgumentError)) {
			return usageError{err}
		}
		return err
	}
	return c
}

// runCreate gives a command the facts of the host and the engine, and runs it.
func (p program) runCreate(ctx context.Context, c create.Command, d networkDriver, r create.Request, forCompose bool) error {
	client, err := p.dockerClient()
	if err != nil {
		return err
	}
	if c.Host, err = hostinfo.ReadTopology(ctx, p.hostPath("/sys")); err != nil {
		return err
	}
	e, err := client.QueryNetworks(ctx)
	if err != nil {
		return err
	}
	c.Networks = e.Networks
	c.Policies = d.policies
	c.StoredPolicies = d.storedPolicies
	c.EngineConfig, c.EngineConfigErr = client.ReadConfig(ctx)
	c.Warn = p.settingsHost(client, c.Runner).Warn
	c.Sudo = p.sudo()
	c.NeedsDNSRoute = e.WithholdsDNS() && !d.givesDNSRoute
	if forCompose {
		version, _ := client.CLI.Output(ctx, "compose", "version", "--short") // Compose may be missing, or be docker-compose 1.
		return c.PrintCompose(r, compose.DropsIPAMOptions(strings.TrimSpace(string(version))))
	}
	c.KernelTooOldFor = hostinfo.UnmetRequirements()
	c.HostDNS = enginedefaults.HostDNS(p.hostPath("/etc/resolv.conf"))
	c.HasUFW = hostinfo.UFWEnabled(p.root)
	c.SwapsAddresses = e.MajorVersion() < 29
	c.Docker = client.Step
	if p.superuser {
		c.ProbeDHCP = create.ProbeDHCP
	}
	return c.Run(ctx, r)
}

// networkDriver is a managed plugin, or weft as a service.
type networkDriver struct {
	name     string // name is the argument of docker network create -d.
	socket   string // socket is the admin socket.
	hasNames bool   // hasNames means that it has Docker's socket.
	forSwarm bool   // forSwarm means that it is a managed plugin with SCOPE=global.
	// givesDNSRoute means that it is known to have DNS_DEFAULT_ROUTE=true.
	givesDNSRoute bool
}

// findDriver looks up the plugin of a name. socketChosen means that flags have told find which plugin to return.
func (p program) findDriver(ctx context.Context, name string, find func() (string, error), socketChosen bool) (d networkDriver, err error) {
	client, err := p.dockerClient()
	if err != nil {
		return d, err
	}
	plugin, err := client.Manage(ctx, name)
	if errors.Is(err, engine.ErrNoPlugin) {
		if socket, err := find(); err == nil && !isManagedSocket(socket) {
			return serviceDriver(ctx, name, socket), nil
		}
		return d, fmt.Errorf("plugin %s: not installed; type weft install, or choose one of docker plugin ls with --plugin", name)
	}
	if err != nil {
		return d, err
	}
	if !plugin.Enabled {
		return d, fmt.Errorf("plugin %s: disabled; type docker plugin enable %[1]s", name)
	}
	d = networkDriver{name: plugin.Name, socket: settings.AdminSocket(plugin)}
	if socketChosen {
		if d.socket, err = find(); err != nil {
			return d, err
		}
		if !strings.Contains(d.socket, plugin.ID) {
			return d, usageErrorf("%s: not the socket of the plugin %s; choose the plugin with --plugin", d.socket, name)
		}
	}
	current, defaults, err := settings.Read(plugin)
	if err != nil {
		return d, err
	}
	d.forSwarm = input.Keyword(current["SCOPE"]) == "global"
	d.givesDNSRoute, _ = input.Bool(current["DNS_DEFAULT_ROUTE"])
	source := current[settings.EngineSource]
	d.hasNames = source != "" && source != defaults[settings.EngineSource]
	return d, nil
}

// serviceDriver describes weft as a service.
func serviceDriver(ctx context.Context, name, socket string) networkDriver {
	var current map[string]string
	_ = admin.Post(ctx, socket, admin.PathSettings, struct{}{}, &current) // Only root may ask, and only a warning depends on it.
	return networkDriver{name: name, socket: socket, givesDNSRoute: current["DNS_DEFAULT_ROUTE"] == "true"}
}

// isManagedSocket reports whether an admin socket is that of a managed plugin.
func isManagedSocket(socket string) bool {
	return filepath.Base(filepath.Dir(socket)) == "propagated-mount"
}

func (d networkDriver) survey(ctx context.Context, vni uint32) (s cluster.Survey, err error) {
	err = admin.Post(ctx, d.socket, admin.PathSurvey, vni, &s)
	if errors.Is(err, os.ErrPermission) {
		return s, errors.New("--overlay: only root can ask the plugin about other hosts; repeat the command with sudo")
	}
	return s, err
}

func (d networkDriver) storedPolicies(ctx context.Context) (list []status.StoredPolicy, err error) {
	err = admin.Post(ctx, d.socket, admin.PathStoredPolicies, daemon.StoredPolicyRequest{}, &list)
	return list, err
}

func (d networkDriver) policies(ctx context.Context) (list []matrix.Network, err error) {
	err = admin.Post(ctx, d.socket, admin.PathPolicy, daemon.PolicyRequest{}, &list)
	if errors.Is(err, os.ErrPermission) {
		return nil, errors.New("only root can ask the plugin; repeat the command with sudo")
	}
	return list, err
}
