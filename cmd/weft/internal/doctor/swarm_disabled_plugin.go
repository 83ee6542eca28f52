package doctor

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// disabledSwarmPlugins reads the names of the engine's disabled plugins with SCOPE=global.
func (f Facts) disabledSwarmPlugins() (names []string) {
	for _, p := range f.installedPlugins() {
		name := f.Drivers[filepath.Base(p.dir)]
		if !p.Enabled && strings.Contains(name, "weft") && slices.Contains(p.Settings.Env, "SCOPE=global") {
			names = append(names, strings.TrimSuffix(name, ":latest"))
		}
	}
	slices.Sort(names)
	return names
}

// checkDisabledSwarmPlugin finds a swarm's node whose plugin is disabled beside a running one. A disabled plugin has no
// socket, so checkPlugins misses it.
func checkDisabledSwarmPlugin(f Facts) (list []health.Finding) {
	ofSwarm := func(n engine.Network) bool { return n.Scope == "swarm" }
	if f.Engine == nil || !slices.ContainsFunc(f.Engine.Networks, ofSwarm) {
		return nil
	}
	if slices.ContainsFunc(f.Plugins, func(p Plugin) bool { return p.Error != "" || p.ForSwarm() }) {
		return nil
	}
	for _, name := range f.DisabledForSwarm {
		list = append(list, health.PluginDown.Of("plugin "+name, "it is disabled").Doing("%s", f.enableAdvice(name)))
	}
	return list
}
