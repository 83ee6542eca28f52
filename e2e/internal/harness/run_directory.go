//go:build e2e

package harness

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// makeRunDirectory creates the directory for this run's files. It is in memory, because engines and plugins wait for a
// disk many times a second, unless there is too little or the user has set TMPDIR. The process must have its own mount
// namespace.
func makeRunDirectory() (string, error) {
	const prefix = "we" // It must be short, because unix socket paths have at most 107 bytes.
	const memory, need = "/dev/shm", 3 << 30
	var fs unix.Statfs_t
	if os.Getenv("TMPDIR") != "" || unix.Statfs(memory, &fs) != nil || fs.Type != unix.TMPFS_MAGIC || fs.Bavail*uint64(fs.Bsize) < need {
		return os.MkdirTemp("", prefix)
	}
	// A container's /dev/shm is noexec, and its /tmp is on an overlay, which cannot hold an engine's layers. With
	// MS_BIND, the options are cleared only in this mount namespace.
	if fs.Flags&unix.ST_NOEXEC != 0 {
		if err := unix.Mount("", memory, "", unix.MS_REMOUNT|unix.MS_BIND, ""); err != nil {
			return "", fmt.Errorf("remount %s without noexec: %w; set TMPDIR to another directory", memory, err)
		}
	}
	return os.MkdirTemp(memory, prefix)
}
