package doctor

import (
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// enabledPluginConfigs returns the engine's config.json of each enabled plugin of weft's.
func (f Facts) enabledPluginConfigs() (list []string) {
	for _, p := range f.installedPlugins() {
		if p.Enabled && slices.ContainsFunc(f.Mounts, func(m Mount) bool { return m.Plugin == p.Name }) {
			list = append(list, filepath.Join(p.dir, "config.json"))
		}
	}
	return list
}

// engineUnavailable returns the finding for an engine that does not respond. dockerd panics at every start if runc
// cannot create an enabled network plugin, and docker plugin disable needs dockerd. Only its log tells that from an
// engine that was stopped.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/manager.go, reload.
func (f Facts) engineUnavailable() health.Finding {
	finding := health.EngineUnavailable.Of("", "%s", f.Silent)
	pluginDown := slices.ContainsFunc(f.Plugins, func(p Plugin) bool { return p.Error != "" })
	if !pluginDown || len(f.pluginConfigs) == 0 {
		return finding
	}
	disable := append([]string{"-i", `s/"Enabled":true/"Enabled":false/`}, f.pluginConfigs...)
	return finding.Doing("%s; if journalctl -u docker shows a panic after a plugin's error, fix that error, such as too old a runc; "+
		"or let Docker start without weft, which keeps its records (docs/troubleshooting.md): %s", finding.Do, steps.Line("sed", disable...))
}
