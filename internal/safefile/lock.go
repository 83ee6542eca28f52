// Package safefile has the locks and the durable files of commands that may run at the same time, or be killed.
//
// Entry points: [LockDir], [Create], [Replace], [Write], [WriteJSON], [Remove], [SyncFileSystem].
package safefile

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// ErrLocked means that somebody else holds the lock.
var ErrLocked = errors.New("locked by another process")

// Lock is an exclusive flock on a directory. The commands of all releases exclude each other by it, so it must not
// move to a file. The zero value holds nothing.
type Lock struct{ dir *os.File }

// LockDir locks a directory. It does not wait. Some network file systems cannot lock a directory: commands must work
// there too, so they get the zero Lock.
func LockDir(path string) (Lock, error) {
	dir, err := os.Open(path)
	if err != nil {
		return Lock{}, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = dir.Close()
		return Lock{}, flockError(path, err)
	}
	return Lock{dir}, nil
}

// flockError translates an error of flock. It returns nil if the file system has no locks. EBADF comes from those that
// lock only files open for writing.
func flockError(path string, err error) error {
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		err = ErrLocked
	case unsupported(err), errors.Is(err, syscall.ENOLCK), errors.Is(err, syscall.EBADF):
		return nil
	}
	return fmt.Errorf("lock %s: %w", path, err)
}

// unsupported reports whether a system call has failed because the file system lacks it.
func unsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL)
}

// Files returns the files that a child process must inherit to keep the lock if this process is killed.
func (l Lock) Files() []*os.File {
	if l.dir == nil {
		return nil
	}
	return []*os.File{l.dir}
}

// Unlock releases the lock, even if a daemon that a child process has started still has the directory open.
func (l Lock) Unlock() {
	if l.dir != nil {
		_ = syscall.Flock(int(l.dir.Fd()), syscall.LOCK_UN)
		_ = l.dir.Close()
	}
}
