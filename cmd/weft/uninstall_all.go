package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/manage/migrate"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
)

// uninstallAll implements `weft uninstall --all`. The plugin's removal cannot be undone, so the command goes last: it
// can be repeated after a failure. instance counts only if the plugin is gone.
func (p program) uninstallAll(ctx context.Context, t installTarget, instance string, runner steps.Runner) error {
	if t.plugin == nil {
		p.printNote("Plugin " + t.name + " is not installed.")
	} else {
		instance = p.instanceOf(ctx, t)
		if err := p.removePlugin(ctx, t, runner); err != nil {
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
	commandSteps, note := t.command.Uninstall(ctx)
	if err := runner.Run(ctx, slices.Concat(zoneSteps, commandSteps)...); err != nil {
		return err
	}
	p.printNote(note)
	if !runner.DryRun {
		p.printNote("weft is uninstalled.")
	}
	return nil
}

func (p program) removePlugin(ctx context.Context, t installTarget, runner steps.Runner) error {
	e, err := engine.Query(ctx, t.socket)
	if err != nil {
		return err
	}
	if err := p.checkMovedProjects(ctx, e, t.plugin.Name); err != nil {
		return err
	}
	list, err := t.docker.Remove(*t.plugin, e.Networks)
	if err != nil {
		return err
	}
	return runner.Run(ctx, list...)
}

// checkMovedProjects refuses to remove a plugin, and the command that leads back, while Compose projects need them.
func (p program) checkMovedProjects(ctx context.Context, e *engine.Engine, plugin string) error {
	stateDir, err := p.pluginStateDir(ctx, plugin)
	if err != nil {
		return err
	}
	var names, commands []string
	for _, project := range migrate.MovedProjects(e, plugin, stateDir) {
		names = append(names, project.Name)
		commands = append(commands, project.Command(p.sudo(), "--undo"))
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("plugin %s: Compose projects would not start without it: %s; to move them back, type: %s",
		plugin, strings.Join(names, ", "), strings.Join(commands, " && "))
}

// pluginStateDir returns the state directory of a managed plugin.
func (p program) pluginStateDir(ctx context.Context, name string) (string, error) {
	socket, err := p.dockerSocket()
	if err != nil {
		return "", err
	}
	plugin, err := engine.Manage(ctx, socket, name)
	if err != nil {
		return "", err
	}
	return filepath.Dir(settings.AdminSocket(plugin)), nil
}

// instanceOf asks the plugin for its instance, and falls back to its settings if it does not serve.
func (p program) instanceOf(ctx context.Context, t installTarget) string {
	plugin, err := engine.Manage(ctx, t.socket, t.name)
	if err != nil {
		return t.plugin.Instance()
	}
	status, err := p.fetchStatus(ctx, settings.AdminSocket(plugin))
	if err != nil {
		return t.plugin.Instance()
	}
	return cmp.Or(status.Instance, t.plugin.Instance())
}

// uninstallStep returns the step that removes an instance from the kernel.
func (p program) uninstallStep(instance string) steps.Step {
	line := "weft uninstall"
	if instance != datapath.DefaultInstance {
		line = steps.Line(line, "--instance", instance)
	}
	return steps.Step{Line: line, Do: func(ctx context.Context) error { return p.uninstallInstance(ctx, instance) }}
}
