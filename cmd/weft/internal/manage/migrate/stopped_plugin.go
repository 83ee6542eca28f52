package migrate

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
	"github.com/weftnet/weft/internal/engine"
)

// findStoppedPlugins finds the disabled or removed plugins of the networks that move back. Docker removes a network
// without its plugin, whose rules then go on leading the published ports to addresses that are gone.
func (p *Plan) findStoppedPlugins(ctx context.Context) error {
	if !p.options.Undo {
		return nil
	}
	managed := map[string]bool{}
	for _, name := range p.moving {
		if driver := p.networks[name].Driver; strings.Contains(driver, ":") {
			managed[driver] = true
		}
	}
	for _, driver := range sortedKeys(managed) {
		if err := p.planStoppedPlugin(ctx, driver); err != nil {
			return err
		}
	}
	return nil
}

// planStoppedPlugin notes a plugin that is removed or disabled. It locks a disabled one: if another command is only
// restarting it, this one must not disable it afterwards.
func (p *Plan) planStoppedPlugin(ctx context.Context, driver string) error {
	plugin, err := p.options.Docker.Manage(ctx, driver)
	if errors.Is(err, engine.ErrNoPlugin) {
		p.notef("The plugin %s is removed. Docker waits for it, so the move takes about a minute longer for each container.", driver)
		p.leavesRules = true
		return nil
	}
	if err != nil || plugin.Enabled {
		return err
	}
	lock, err := docker.LockPluginIfPossible(ctx, plugin)
	if err != nil {
		return err
	}
	p.locks = append(p.locks, lock)
	if !plugin.Enabled { // Locking has read the plugin again.
		p.disabledPlugins = append(p.disabledPlugins, plugin)
		p.notef("The plugin %s is disabled. weft enables it during the move, so that it releases the project's ports.", driver)
	}
	return nil
}

// withPluginsEnabled returns the steps between those that enable the disabled plugins, and disable them again.
// A plugin that does not start must not keep anybody on weft.
func (p *Plan) withPluginsEnabled(list []steps.Step) []steps.Step {
	for _, plugin := range p.disabledPlugins {
		enable := docker.EnableStep(plugin, plugin.Name)
		failed := false
		try := func(ctx context.Context) error {
			failed = enable.Do(ctx) != nil
			p.leavesRules = p.leavesRules || failed
			return nil
		}
		disable := docker.DisableStep(plugin, plugin.Name)
		disable.Skip = func(context.Context) bool { return failed }
		list = slices.Concat([]steps.Step{{Line: enable.Line, Do: try}}, list, []steps.Step{disable})
	}
	return list
}

// leftRulesNote says how to remove the rules of a plugin that took no part in the move.
func (p *Plan) leftRulesNote() []string {
	if !p.leavesRules {
		return nil
	}
	return []string{"The plugin does not run, so its rules may still hold the project's ports. " +
		"To remove the rules and interfaces of all its networks, type: " + p.options.Sudo + "weft uninstall"}
}
