package doctor

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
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

// WhyMissingAtBoot says why a path may be missing when the engine at socket starts, or "" if it will be there. root is
// the root of the host's file system.
func WhyMissingAtBoot(root, socket, path string) string {
	f := Facts{Client: engine.NewClient(socket), usualSocket: filepath.Join(root, engine.Socket)}
	return f.whyMissing(root, path)
}

// whyMissing says why a path may be missing after a boot.
func (f Facts) whyMissing(root, path string) string {
	real := resolve(path)
	if path == os.DevNull || f.Client.Socket != "" && real == resolve(f.Client.Socket) {
		return ""
	}
	_, err := os.Stat(path)
	if real == resolve(f.defaultSocket()) && (err == nil || f.Engine == nil) {
		return "" // the engine or systemd creates the default socket before plugins start
	}
	if err != nil {
		return "it does not exist"
	}
	at, kind := mountOf(filepath.Join(root, "proc/self/mountinfo"), real)
	switch {
	case kind == "tmpfs" || kind == "ramfs" || kind == "devtmpfs":
		return at + " is empty after a boot"
	case at == "/" || kind == "zfs" || mountedAtBoot(root, at):
		return ""
	}
	return at + " is not in /etc/fstab"
}

// resolve follows symbolic links as far as the path exists.
func resolve(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil || path == "/" || path == "." {
		return real
	}
	return filepath.Join(resolve(filepath.Dir(path)), filepath.Base(path))
}

// mountOf returns the mount point that a path is on, and the kind of its file system.
func mountOf(table, path string) (at, kind string) {
	text, _ := os.ReadFile(table) // if the table is unreadable, assume the root file system
	mounts, _ := mountinfo.GetMountsFromReader(bytes.NewReader(text), nil)
	at = "/"
	for _, m := range mounts {
		if rel, err := filepath.Rel(m.Mountpoint, path); err == nil && filepath.IsLocal(rel) && len(m.Mountpoint) >= len(at) {
			at, kind = m.Mountpoint, m.FSType // a later mount hides an earlier one
		}
	}
	return at, kind
}

// mountedAtBoot reports whether fstab or a unit of systemd has a mount point.
func mountedAtBoot(root, at string) bool {
	b, _ := input.ReadBytes(filepath.Join(root, "etc/fstab"), input.MaxFileSize)
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) > 3 && !strings.HasPrefix(f[0], "#") && strings.ReplaceAll(f[1], `\040`, " ") == at {
			return !slices.Contains(strings.Split(f[3], ","), "noauto")
		}
	}
	units, _ := filepath.Glob(filepath.Join(root, "etc/systemd/system/*.wants/*.mount")) // Glob fails only for a malformed pattern
	return slices.ContainsFunc(units, func(unit string) bool {
		b, _ := input.ReadBytes(unit, input.MaxFileSize)
		return slices.Contains(strings.Split(string(b), "\n"), "Where="+at)
	})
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
