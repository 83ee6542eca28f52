package doctor

import (
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestPluginWithoutRecordsNeedsFilesOfItsEngineNetworks(t *testing.T) {
	root := t.TempDir()
	p := Plugin{Socket: filepath.Join(root, "plugins/4f2a/propagated-mount/admin.sock")}
	for driver, want := range map[string]int{"weft:latest": 3, "other:latest": 0} {
		n := engine.Network{Driver: driver,
			Options: map[string]string{"bridge": "ovs:br0"}}
		n.IPAM.Driver = driver
		n.IPAM.Options = map[string]string{"server": "https://ipam.lab.example"}
		f := Facts{Engine: &engine.Engine{Networks: []engine.Network{n}}, Drivers: map[string]string{"4f2a": "weft:latest"}}
		if got := f.missingStateFiles(p, root); len(got) != want {
			t.Errorf("a network of %s: got %v, want %d findings", driver, got, want)
		}
	}
}
