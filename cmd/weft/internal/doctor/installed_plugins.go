package doctor

import (
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// installedPlugin is a managed plugin of any maker, with its directory DATA-ROOT/plugins/ID.
type installedPlugin struct {
	engine.Plugin
	dir string
}

// installedPlugins reads the plugins from the engine's files. It needs neither them nor the engine to run.
func (f Facts) installedPlugins() (list []installedPlugin) {
	for _, root := range f.Roots {
		dirs, _ := filepath.Glob(filepath.Join(root, "plugins", "*")) // an invalid pattern matches nothing
		for _, dir := range dirs {
			p, err := engine.ReadPlugin(dir)
			if err == nil && !strings.HasSuffix(dir, "-removing") {
				list = append(list, installedPlugin{p, dir})
			}
		}
	}
	return list
}
