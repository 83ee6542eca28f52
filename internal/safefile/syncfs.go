package safefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix" //nolint:depguard // package syscall lacks syncfs
)

// syncTimeout limits the wait for a file system. A slow SD card may have hundreds of megabytes to write.
const syncTimeout = 5 * time.Minute

// SyncFileSystem writes all changes of the file system that has dir to the disk, also those of other programs. It does
// nothing if this process cannot see dir, as with a Docker in a virtual machine.
func SyncFileSystem(dir string) error {
	done := make(chan error, 1)
	go func() { done <- syncfs(dir) }() // The system call cannot be interrupted.
	var err error
	select {
	case err = <-done:
	case <-time.After(syncTimeout):
		err = fmt.Errorf("not finished after %v", syncTimeout)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) || unsupported(err) {
		return nil
	}
	return fmt.Errorf("write %s to the disk: %w; check the disk with df and dmesg", dir, err)
}

// syncfs needs an open file. A user who may not open dir takes its parent, or else flushes all file systems.
func syncfs(dir string) error {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrPermission) {
		if parent := filepath.Dir(dir); parent != dir && sameFileSystem(dir, parent) {
			return syncfs(parent)
		}
		unix.Sync()
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return unix.Syncfs(int(f.Fd()))
}

func sameFileSystem(path, other string) bool {
	var a, b unix.Stat_t
	return unix.Stat(path, &a) == nil && unix.Stat(other, &b) == nil && a.Dev == b.Dev
}
