package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/manage/upgrade"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/terminal"
)

// startTimeout is how long `weft upgrade` waits for a plugin to serve.
const startTimeout = 2 * time.Minute

// upgrade implements `weft upgrade`.
func (p program) upgrade() *cobra.Command {
	c := &cobra.Command{
		Use: "upgrade DIRECTORY", Short: "Replace the plugin with an unpacked bundle, and keep records and settings", Args: argCount(1, 1),
		Long: `Replace the plugin with the version in an unpacked bundle, grant the permissions that it asks for,
and enable it. Records and settings stay, and running containers keep their traffic. If that version does not start,
or you press Ctrl-C, the earlier one runs again, and the exit code is 1. If the command is killed, repeat it. The
manual, man pages and completion that weft install has added become the bundle's. The command weft is not replaced.

It first names the steps that this host needs. If one must come before the upgrade, it asks at a terminal.

It refuses a plugin below 1.2.0 while containers run on its networks. An earlier version may not work with the records
of a later one. To go back, restore a backup: see docs/upgrade.md.`,
	}
	pluginName := p.pluginFlag(c)
	yes := c.Flags().BoolP("yes", "y", false, "upgrade without asking")
	c.RunE = func(c *cobra.Command, args []string) error {
		p.allowUndo()
		client, err := p.dockerClient()
		if err != nil {
			return err
		}
		name, err := pluginName()
		if err != nil {
			return err
		}
		plugin, err := client.Manage(c.Context(), name)
		if errors.Is(err, engine.ErrNoPlugin) {
			return fmt.Errorf("plugin %s: not installed; choose one of docker plugin ls with --plugin, or type docker plugin create %[1]s %s", name, args[0])
		} else if err != nil {
			return err
		}
		host := p.settingsHost(client, steps.Runner{Out: p.err})
		in := install.Installation{Host: host, Name: name, Bundle: args[0], Confirm: p.upgradeQuestion(*yes)}
		if err := in.CheckLiveUpgrade(c.Context(), plugin); err != nil {
			return err
		}
		if err := in.AnnounceUpgrade(c.Context(), plugin); err != nil {
			return err
		}
		signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // a lost terminal or pipe must not leave the plugin disabled
		var s startStatus
		works := func(ctx context.Context) error {
			return s.await(ctx, settings.AdminSocket(plugin))
		}
		finish := host.WatchRestart(c.Context(), plugin)
		err = upgrade.Run(c.Context(), plugin, args[0], works, host.Warn)
		if s.Phase == hoststatus.Serving { // The plugin has restarted, in one version or the other.
			in.KeepPortsVisible(c.Context(), plugin)
			finish(c.Context())
		}
		if err != nil {
			return err
		}
		renewManual(c.Context(), in)
		_, err = fmt.Fprintln(p.out, terminal.Printable(fmt.Sprintf("plugin %s runs version %s (commit %s)", plugin.Name, s.Version, s.Commit)))
		return err
	}
	return c
}

// upgradeQuestion returns the function that asks before an upgrade, or nil if nobody is to be asked.
func (p program) upgradeQuestion(yes bool) func(context.Context) error {
	if yes || !isTerminal(p.in) {
		return nil
	}
	return func(ctx context.Context) error {
		return p.confirmAction(ctx, "Some steps above must come before the upgrade. Upgrade now?", "upgrade")
	}
}

// startStatus is the part of a plugin's status that is the same in all releases.
type startStatus struct{ Phase, Error, Version, Commit string }

// await polls the status until the plugin serves or has failed. It also waits for the cluster's key, which the next
// command may need, but a plugin that still lacks it has not failed.
func (s *startStatus) await(ctx context.Context, socket string) error {
	defer progress.Begin(ctx, "waiting for the plugin to start").End()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		*s = startStatus{}
		err := admin.Get(ctx, socket, admin.PathStatus, s)
		switch s.Phase {
		case hoststatus.Serving:
			awaitClusterKey(ctx, socket)
			return nil
		case hoststatus.Failed:
			return errors.New(s.Error)
		}
		if !supervise.Sleep(ctx, 100*time.Millisecond) {
			if err == nil {
				err = errors.New(s.Phase)
			}
			return fmt.Errorf("not serving after %v: %w", startTimeout, err)
		}
	}
}

// awaitClusterKey polls the status while the plugin derives the cluster's key, or until ctx ends.
func awaitClusterKey(ctx context.Context, socket string) {
	for {
		var status struct{ Cluster struct{ KeyPending bool } }
		err := admin.Get(ctx, socket, admin.PathStatus, &status)
		if err != nil || !status.Cluster.KeyPending {
			return
		}
		if !supervise.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
}
