// Package bootpath finds out whether a path exists when Docker starts after a boot. Docker does not start if a path that
// a plugin mounts is missing. The package only reads.
package bootpath

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/weftnet/weft/internal/input"
)

// Docker describes the engine's sockets, which exist before it starts plugins.
type Docker struct {
	Socket        string // the socket in use, or ""
	DefaultSocket string
	// Running means that the engine is known to run. A default socket that is missing then is not one of its sockets.
	Running bool
}

// WhyMissing says why a path may be missing when the engine starts, or "" if it will be there. root is the root of the
// host's file system.
func WhyMissing(root, path string, d Docker) string {
	real := resolve(path)
	if path == os.DevNull || d.Socket != "" && real == resolve(d.Socket) {
		return ""
	}
	_, err := os.Stat(path)
	if real == resolve(d.DefaultSocket) && (err == nil || !d.Running) {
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
