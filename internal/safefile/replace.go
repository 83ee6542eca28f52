package safefile

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Replace writes a file that a person or another program maintains. It follows a symbolic link, and keeps the owner and the mode.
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
	return write(path, data, mode, uid, gid)
}

// Write writes a file of this user, in place of whatever has its name. A program can be replaced while it runs. After a
// kill or a power cut, the file is whole or as it was.
func Write(path string, data []byte, mode fs.FileMode) error { return write(path, data, mode, -1, -1) }

func write(path string, data []byte, mode fs.FileMode, uid, gid int) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".weft-*")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if ownerErr := f.Chown(uid, gid); !errors.Is(ownerErr, fs.ErrPermission) { // Only root may give a file away.
		err = cmp.Or(err, ownerErr)
	}
	if err := cmp.Or(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		_ = os.Remove(f.Name())
		return err
	}
	return moveIntoPlace(f.Name(), path)
}

// moveIntoPlace renames a temporary file that is on the disk, or else removes it.
func moveIntoPlace(temporary, path string) error {
	if err := os.Rename(temporary, path); err != nil {
		_ = os.Remove(temporary)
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
