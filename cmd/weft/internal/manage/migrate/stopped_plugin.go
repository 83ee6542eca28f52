package migrate

import (
	"context"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
)

// findStoppedPlugins finds the disabled or removed plugins of the networks that move back. Docker removes a network
// without its plugin, whose rules then go on leading the published ports to addresses that are gone.
func (p *Plan) findStoppedPlugins(ctx context.Context) error {
	if !p.options.Undo {
		return nil
	}
	out, err := p.options.Docker.Output(ctx, "plugin", "ls", "--format", "{{.Name}}={{.Enabled}}")
	if err != nil {
		return err
	}
	plugins := strings.Fields(string(out))
	for _, name := range p.moving {
		driver := p.networks[name].Driver
		managed := strings.Contains(driver, ":")
		switch {
		case !managed, slices.Contains(plugins, driver+"=true"), slices.Contains(p.disabledPlugins, driver):
		case slices.Contains(plugins, driver+"=false"):
			p.disabledPlugins = append(p.disabledPlugins, driver)
			p.notef("The plugin %s is disabled. weft enables it during the move, so that it releases the project's ports.", driver)
		case !p.leavesRules:
			p.notef("The plugin %s is removed. Docker waits for it, so the move takes about a minute longer for each container.", driver)
			p.leavesRules = true
		}
	}
	return nil
}

// withPluginsEnabled returns the steps between those that enable the disabled plugins, and disable them again.
// A plugin that does not start must not keep anybody on weft.
func (p *Plan) withPluginsEnabled(list []steps.Step) []steps.Step {
	for _, name := range p.disabledPlugins {
		enable := p.options.Docker.Step("plugin", "enable", name)
		failed := false
		try := func(ctx context.Context) error {
			failed = enable.Do(ctx) != nil
			p.leavesRules = p.leavesRules || failed
			return nil
		}
		disable := p.options.Docker.Step("plugin", "disable", "-f", name)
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
