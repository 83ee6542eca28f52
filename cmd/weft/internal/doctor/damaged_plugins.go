package doctor

import (
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/pluginfiles"
	"github.com/weftnet/weft/cmd/weft/internal/manage/upgrade"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// damagedPlugins checks the files of weft's plugins. It needs neither them nor the engine to run.
func (f Facts) damagedPlugins() map[string]string {
	damages := map[string]string{}
	for _, p := range f.installedPlugins() {
		if p.Config.Interface.Socket != "weft.sock" {
			continue
		}
		if damage := pluginfiles.Check(p.dir); damage != nil {
			damages[strings.TrimSuffix(p.Name, ":latest")] = damage.Error()
		}
	}
	return damages
}

// halfUpgradedPlugins returns the names of the plugins whose last upgrade was not finished.
func (f Facts) halfUpgradedPlugins() (names []string) {
	for _, p := range f.installedPlugins() {
		if upgrade.Unfinished(p.dir) {
			names = append(names, strings.TrimSuffix(p.Name, ":latest"))
		}
	}
	return names
}

func (f Facts) isDamaged(plugin string) bool { return f.DamagedPlugins[plugin] != "" }

func checkDamagedPlugins(f Facts) (list []health.Finding) {
	for _, name := range slices.Sorted(maps.Keys(f.DamagedPlugins)) {
		list = append(list, health.PluginDamaged.Of("plugin "+name, "%s", f.DamagedPlugins[name]))
	}
	return list
}
