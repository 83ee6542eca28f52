package doctor

import (
	"cmp"
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/bootpath"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// Mount is a path that an enabled plugin mounts by its setting engine.source.
type Mount struct {
	Plugin, Path string
	// Missing says why the path may be missing when the engine starts, or "" if it will be there.
	Missing string
}

// mounts reads the plugins' engine.source mounts from the engine's files, because the engine does not start if such
// a path is missing. The engine creates its own socket before it starts plugins.
func (f Facts) mounts(root string) (list []Mount) {
	for _, p := range f.installedPlugins() {
		for _, m := range p.Config.Mounts {
			if p.Enabled && m.Name == "engine" && m.Destination == "/engine.sock" {
				list = append(list, Mount{p.Name, m.Source, f.whyMissing(root, m.Source)})
			}
		}
	}
	return list
}

// defaultSocket returns the path of the engine's default socket.
func (f Facts) defaultSocket() string { return cmp.Or(f.usualSocket, engine.Socket) }

// whyMissing says why a path may be missing after a boot.
func (f Facts) whyMissing(root, path string) string {
	docker := bootpath.Docker{Socket: f.Client.Socket, DefaultSocket: f.defaultSocket(), Running: f.Engine != nil}
	return bootpath.WhyMissing(root, path, docker)
}

func checkMounts(f Facts) (list []health.Finding) {
	for _, m := range f.Mounts {
		if m.Missing == "" {
			continue
		}
		finding := health.MountMissing.Of("plugin "+m.Plugin, "engine.source=%s: %s", m.Path, m.Missing)
		socket := steps.Line("weft set", "engine.source="+cmp.Or(f.Client.Socket, f.defaultSocket()))
		finding.Do += "; or grant Docker's own socket with `" + socket + "`, " + remedy.SocketRisk
		if f.Engine == nil {
			mkdir, touch := steps.Line("mkdir", "-p", filepath.Dir(m.Path)), steps.Line("touch", m.Path)
			finding = finding.Doing("%s; %s; start Docker; then %s", mkdir, touch, finding.Do)
		}
		list = append(list, finding)
	}
	return list
}
