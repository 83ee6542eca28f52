package main

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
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
		if err := t.removePlugin(ctx, runner); err != nil {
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

func (t installTarget) removePlugin(ctx context.Context, runner steps.Runner) error {
	e, err := engine.Query(ctx, t.socket)
	if err != nil {
		return err
	}
	list, err := t.docker.Remove(*t.plugin, e.Networks)
	if err != nil {
		return err
	}
	return runner.Run(ctx, list...)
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
