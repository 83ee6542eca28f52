package safefile

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Replace writes another program's configuration file. It follows a symbolic link, and keeps the owner and the mode.
// Everybody can read a new file. After a kill or a power cut, the file is whole or as it was.
func Replace(path string, data []byte) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	mode, uid, gid := fs.FileMode(0o644), -1, -1
	old, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = createPublicDir(filepath.Dir(path))
	case err != nil:
	case !old.Mode().IsRegular(): // such as /dev/null, or a link whose target is missing
		err = &fs.PathError{Op: "replace", Path: path, Err: errors.New("not a regular file")}
	default:
		owner := old.Sys().(*syscall.Stat_t)
		mode, uid, gid = old.Mode().Perm(), int(owner.Uid), int(owner.Gid)
	}
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".weft-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // It is gone after the rename.
	_, err = f.Write(data)
	if err := cmp.Or(err, f.Chown(uid, gid), f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// createPublicDir creates a missing directory, which everybody can read whatever the umask is.
func createPublicDir(path string) error {
	err := os.Mkdir(path, 0o755)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.Chmod(path, 0o755)
}
