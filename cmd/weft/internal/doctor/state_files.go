package doctor

import (
	"os"
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/statefiles"
)

// missingStateFiles looks for tokens, certificates and sockets in a plugin's state directory. The engine's networks
// count too: a plugin that has lost its records needs the files before it can restore them.
func (f *Facts) missingStateFiles(p Plugin, root string) []health.Finding {
	needs := statefiles.Of(p.Networks, p.Pools)
	_, err := os.Stat(filepath.Join(root, statefiles.RelayUnit))
	needs.Relay = err == nil
	if driver, _ := DriverOf(p, f.Drivers); f.Engine != nil && driver != "" {
		for _, n := range f.Engine.Networks {
			if n.Driver == driver {
				needs.AddNetwork(n.Options)
			}
			if n.IPAM.Driver == driver && !n.ConfigOnly {
				needs.AddPool(n.IPAM.Options)
			}
		}
	}
	return statefiles.Dir(filepath.Dir(p.Socket)).Missing(needs)
}

func checkStateFiles(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		list = append(list, p.MissingFiles...)
	}
	return list
}
