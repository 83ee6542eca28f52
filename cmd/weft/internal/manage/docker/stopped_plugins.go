package docker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// StoppedPlugins are the disabled or removed plugins of networks that move back to Docker's drivers. Docker removes a
// network without its plugin, whose rules then go on leading the published ports to addresses that are gone.
type StoppedPlugins struct {
	Notes []string // Notes has a line for the user about each plugin.

	disabled    []*engine.Managed
	locks       []safefile.Lock
	leavesRules bool // whether networks move back without their plugin
}

// Add records a network's driver if it is a removed or disabled plugin. It locks a disabled one: if another command is
// only restarting it, this one must not disable it afterwards.
func (s *StoppedPlugins) Add(ctx context.Context, client Client, driver string) error {
	if !strings.Contains(driver, ":") { // Only a managed plugin has a tag.
		return nil
	}
	plugin, err := client.Manage(ctx, driver)
	if errors.Is(err, engine.ErrNoPlugin) {
		s.Notes = append(s.Notes, fmt.Sprintf("The plugin %s is removed. Docker waits for it, so the move takes about a minute longer for each container.", driver))
		s.leavesRules = true
		return nil
	}
	if err != nil || plugin.Enabled {
		return err
	}
	lock, err := LockPluginIfPossible(ctx, plugin)
	if err != nil {
		return err
	}
	s.locks = append(s.locks, lock)
	if !plugin.Enabled { // Locking has read the plugin again.
		s.disabled = append(s.disabled, plugin)
		s.Notes = append(s.Notes, fmt.Sprintf("The plugin %s is disabled. weft enables it during the move, so that it releases the containers' ports.", driver))
	}
	return nil
}

// Unlock releases the locks of the disabled plugins.
func (s *StoppedPlugins) Unlock() {
	for _, lock := range s.locks {
		lock.Unlock()
	}
}

// EnabledDuring returns the steps between those that enable the disabled plugins, and disable them again.
// A plugin that does not start must not keep anybody on weft.
func (s *StoppedPlugins) EnabledDuring(list []steps.Step) []steps.Step {
	for _, plugin := range s.disabled {
		enable := EnableStep(plugin, plugin.Name)
		failed := false
		try := func(ctx context.Context) error {
			failed = enable.Do(ctx) != nil
			s.leavesRules = s.leavesRules || failed
			return nil
		}
		disable := DisableStep(plugin, plugin.Name)
		disable.Skip = func(context.Context) bool { return failed }
		list = slices.Concat([]steps.Step{{Line: enable.Line, Do: try}}, list, []steps.Step{disable})
	}
	return list
}

// LeftRulesNote says how to remove the rules of a plugin that took no part in the move. sudo precedes the command.
func (s *StoppedPlugins) LeftRulesNote(sudo string) []string {
	if !s.leavesRules {
		return nil
	}
	return []string{"The plugin does not run, so its rules may still hold the containers' ports. " +
		"To remove the rules and interfaces of all its networks, type: " + sudo + "weft uninstall"}
}
