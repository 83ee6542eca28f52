package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/page"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/web"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// set implements `weft set`.
func (p program) set() *cobra.Command {
	c := &cobra.Command{
		Use: "set [KEY=VALUE...]", Short: "Change the plugin's settings, or list them", Args: cobra.ArbitraryArgs,
		Long: `Check the values, and restart the plugin with them. KEY= resets a setting. Without arguments, list
the settings, with secrets hidden. A terminal also shows their meanings and defaults.

Other users of the host see the arguments of a command. So write SECRET=-, JOIN=- or
STORE_PASSWORD=-, and type the value when asked, or give it on standard input.

Running containers keep running, and those whose start fails meanwhile are started afterwards. If
the plugin does not start, or you press Ctrl-C, the earlier settings return. A disabled plugin is
enabled. If the command is killed, repeat it.`,
		Example: `  weft set METRICS=:9793 LOG_LEVEL=debug
  weft set engine.source=/var/run/docker.sock
  weft set SECRET=- <password.txt
  weft set LOG_LEVEL=`,
	}
	c.SetFlagErrorFunc(flagErrorWithoutValue)
	pluginName := p.pluginFlag(c)
	restart := c.Flags().Bool("restart", false, "restart the plugin even if no setting changes")
	runner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		given, err := p.parseSettings(c.Context(), args)
		if err != nil {
			return err
		}
		name, err := pluginName()
		if err != nil {
			return err
		}
		host, plugin, err := p.pluginToSet(c.Context(), name, runner())
		if err != nil {
			return err
		}
		if len(given) == 0 && !*restart {
			return p.listSettings(plugin)
		}
		if err := p.checkUnderlayExists(c.Context(), given["UNDERLAY"]); err != nil {
			return err
		}
		change := settings.Change{Values: given, Restart: *restart}
		if given["METRICS"] != "" {
			change.Verify = p.verifyMetrics
		}
		restarted, err := host.Apply(c.Context(), plugin, change)
		if err != nil {
			return err
		}
		if !host.Runner.DryRun {
			_, _ = fmt.Fprint(p.err, metricsURLs(given["METRICS"], plugin)) // Scripts compare the standard output.
			_, _ = fmt.Fprint(p.err, hostBindingNote(given["HOST_BINDING"]))
		}
		switch {
		case !restarted:
			_, err = fmt.Fprintln(p.out, "The plugin already runs with these settings.")
		case !host.Runner.DryRun:
			_, err = fmt.Fprintln(p.out, "The plugin runs with these settings. Next: weft status")
		}
		return err
	}
	return c
}

// checkUnderlayExists refuses an UNDERLAY of which this host has nothing. The plugin would wait for it, outside its cluster.
func (p program) checkUnderlayExists(ctx context.Context, value string) error {
	wanted := strings.Fields(strings.NewReplacer(",", " ", `"`, "", "'", "").Replace(value))
	if len(wanted) == 0 {
		return nil
	}
	host, err := hostinfo.ReadTopology(ctx, p.hostPath("/sys"))
	if err != nil {
		return err
	}
	for _, word := range wanted {
		addr, _ := netip.ParseAddr(word) // A name yields the zero value, which no link has.
		isWanted := func(a netip.Prefix) bool { return a.Addr() == addr || a.String() == word }
		for _, link := range host.Links {
			if link.Name == word || slices.ContainsFunc(link.Addrs, isWanted) {
				return nil
			}
		}
	}
	return usageErrorf("UNDERLAY: this host has no such interface or address; %s", remedy.StartVPN("choose one that `ip -br addr` shows"))
}

// settingsHost returns this host, for changes of settings.
func (p program) settingsHost(client docker.Client, runner steps.Runner) settings.Host {
	warn := func(line string) { _, _ = fmt.Fprintln(p.err, "weft: "+terminal.Printable(p.withPagePaths(line))) }
	return settings.Host{Docker: client, Root: p.root, Runner: runner, Warn: warn, Await: new(startStatus).await}
}

// pluginToSet looks up the managed plugin whose settings a command reads or changes.
func (p program) pluginToSet(ctx context.Context, name string, runner steps.Runner) (settings.Host, *engine.Managed, error) {
	client, err := p.dockerClient()
	if err != nil {
		return settings.Host{}, nil, err
	}
	plugin, err := client.Manage(ctx, name)
	if errors.Is(err, engine.ErrNoPlugin) {
		err = fmt.Errorf("plugin %s: not installed; type weft install, or choose one of docker plugin ls with --plugin "+
			"(for the service: edit /etc/default/weft, then systemctl restart weft)", steps.Masked(name))
	}
	return p.settingsHost(client, runner), plugin, err
}

// listSettings prints KEY=VALUE lines. Scripts read them, so only a terminal gets comments, on standard error.
func (p program) listSettings(plugin *engine.Managed) error {
	current, _, err := settings.Read(plugin)
	if err != nil {
		return err
	}
	lines := current.Shown()
	if p.onTerminal() {
		if lines, err = current.Described(plugin); err != nil {
			return err
		}
	}
	return p.printSettings(lines)
}

func (p program) printSettings(lines []string) error {
	for _, line := range lines {
		stream := p.dataOut()
		if strings.HasPrefix(line, "#") {
			stream = p.err
		}
		if _, err := fmt.Fprintln(stream, terminal.Printable(line)); err != nil {
			return err
		}
	}
	return nil
}

// verifyMetrics returns an error if the plugin cannot listen at METRICS. It serves networks regardless.
func (p program) verifyMetrics(ctx context.Context, socket string) error {
	status, err := p.fetchStatus(ctx, socket)
	if err == nil && status.Unserved != "" {
		return errors.New(status.Unserved)
	}
	return err
}

// hostBindingNote returns a line that says which networks a value of HOST_BINDING covers, or "" if it is empty.
func hostBindingNote(value string) string {
	if value == "" {
		return ""
	}
	return "HOST_BINDING covers only new networks whose ports weft publishes; on overlays with egress=engine, write the address in -p.\n"
}

// metricsURLs returns lines that say where a value of METRICS serves the page and the metrics, or "" if it is off.
func metricsURLs(value string, plugin *engine.Managed) string {
	addr, err := web.Address(strings.TrimSpace(value))
	if err != nil {
		return ""
	}
	base := &url.URL{Scheme: "http", Host: addr.String()}
	var reach string
	switch {
	case addr.Addr().IsLoopback():
		reach = ", for this host only"
	case addr.Addr().IsUnspecified():
		base.Host = fmt.Sprintf("localhost:%d", addr.Port())
		reach = ", also at every address of this host"
	}
	text := fmt.Sprintf("Web page and metrics%s:\n  %s\n  %[2]s/metrics\n", reach, base)
	token := filepath.Join(pluginStateDir(plugin), page.TokenFile)
	if addr.Addr().IsLoopback() {
		return text + "To show connections, the page asks for the token in " + token + "\n"
	}
	return text + "The page asks for the token in " + token + "\n"
}
