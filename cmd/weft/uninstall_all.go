package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
)

// uninstallAll implements `weft uninstall --all`. The plugin's removal cannot be undone, so the command goes last: it
// can be repeated after a failure. instance counts only if the plugin is gone.
func (p program) uninstallAll(ctx context.Context, t installTarget, instance string, runner steps.Runner) error {
	if t.plugin == nil {
		p.printNote("Plugin " + t.name + " is not installed.")
	} else {
		plugin, err := t.docker.Manage(ctx, t.name)
		if err != nil {
			return err
		}
		if !runner.DryRun {
			lock, err := docker.LockPluginIfPossible(ctx, plugin)
			if err != nil {
				return err
			}
			defer lock.Unlock()
		}
		instance = p.instanceOf(ctx, plugin)
		if err := p.removePlugin(ctx, t.docker, plugin, runner); err != nil {
			return err
		}
	}
	shared := slices.ContainsFunc(t.others, func(other install.Plugin) bool { return other.Instance() == instance })
	if !shared && datapath.CheckInstance(instance) == nil { // A plugin with an invalid name has never started.
		err := runner.Run(ctx, p.uninstallStep(instance))
		if err != nil && !errors.As(err, new(otherInstancesError)) {
			return err
		}
	}
	if len(t.others) > 0 {
		p.printNote("The command weft stays, for plugin " + t.otherNames() + ".")
		return nil
	}
	zoneSteps, err := t.firewalld.Uninstall(ctx)
	if err != nil {
		return err
	}
	exclusions := p.exclusions(ctx, t, p.settingsHost(t.docker, runner).Warn)
	if runner.DryRun { // This plugin's links would be gone by now.
		exclusions.Links = nil
	}
	if err := runner.Run(ctx, install.ManualOf(t.command.Path).Uninstall(ctx)...); err != nil {
		p.printNote(fmt.Sprintf("The manual stays: %v.", err))
	}
	if err := runner.Run(ctx, slices.Concat(t.units.Uninstall(), t.dropIn.Uninstall())...); err != nil {
		p.printNote(fmt.Sprintf("weft's units stay in systemd: %v.", err))
	}
	commandSteps, note := t.command.Uninstall(ctx)
	if err := runner.Run(ctx, slices.Concat(zoneSteps, exclusions.Uninstall(), commandSteps)...); err != nil {
		return err
	}
	p.printNote(note)
	if !runner.DryRun {
		p.printNote("weft is uninstalled.")
	}
	return nil
}

func (p program) removePlugin(ctx context.Context, client docker.Client, plugin *engine.Managed, runner steps.Runner) error {
	e, err := client.Query(ctx)
	if err != nil {
		return err
	}
	peers := p.gossipPeers(ctx, plugin)
	if err := cmp.Or(p.checkMovedProjects(e, plugin), p.checkNetworksGone(e, plugin)); err != nil {
		return p.withLeaveAdvice(err, plugin, peers)
	}
	if err := runner.Run(ctx, install.Remove(plugin)...); err != nil {
		return err
	}
	p.printNote(p.forgetAdvice(peers))
	return runner.Run(ctx, steps.Check(client.Sync)) // If this fails, the removal cannot be undone.
}

// checkMovedProjects refuses to remove a plugin, and the command that leads back, while Compose projects need them.
func (p program) checkMovedProjects(e *engine.Engine, plugin *engine.Managed) error {
	var names, commands []string
	for _, project := range project.MovedProjects(e, plugin.Name, pluginStateDir(plugin)) {
		names = append(names, project.Name)
		commands = append(commands, project.Command(p.sudo(), "--undo"))
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("plugin %s: Compose projects would not start without it: %s; to move them back, type: %s",
		plugin.Name, strings.Join(names, ", "), strings.Join(commands, " && "))
}

// pluginStateDir returns the state directory of a managed plugin.
func pluginStateDir(plugin *engine.Managed) string { return filepath.Dir(settings.AdminSocket(plugin)) }

// instanceOf asks the plugin for its instance, and falls back to its settings if it does not serve.
func (p program) instanceOf(ctx context.Context, plugin *engine.Managed) string {
	configured := install.Plugin{Settings: plugin.Settings}.Instance()
	status, err := p.fetchStatus(ctx, settings.AdminSocket(plugin))
	if err != nil {
		return configured
	}
	return cmp.Or(status.Instance, configured)
}

// uninstallStep returns the step that removes an instance from the kernel.
func (p program) uninstallStep(instance string) steps.Step {
	line := "weft uninstall"
	if instance != datapath.DefaultInstance {
		line = steps.Line(line, "--instance", instance)
	}
	return steps.Step{Line: line, Do: func(ctx context.Context) error { return p.uninstallInstance(ctx, instance) }}
}
