package safefile

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Create writes a file that must not exist. It gets the owner of its directory, who then needs no sudo for it.
func Create(path string, data []byte, mode fs.FileMode) error {
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if owner, ok := dir.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(int(owner.Uid), int(owner.Gid)) // Only root may, and only root needs to.
	}
	_ = f.Chmod(mode) // Some file systems have no modes.
	_, err = f.Write(data)
	err = cmp.Or(err, f.Sync(), f.Close())
	if err != nil {
		_ = os.Remove(path) // The first error is the one to report.
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Remove removes a file, so that no power cut brings it back.
func Remove(path string) error {
	if err := os.Remove(path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// EnsurePrivateDir creates a missing directory, so that no power cut takes it away. Its parent must exist.
func EnsurePrivateDir(path string) error {
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteJSON writes a private file, such as a journal. After a kill or a power cut, the file is whole or as it was. The
// caller must hold the lock of the directory.
func WriteJSON(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	temporary := path + ".new"
	_ = os.Remove(temporary) // A killed command may have left it. If it stays, Create fails.
	if err := Create(temporary, append(data, '\n'), 0o600); err != nil {
		return err
	}
	return moveIntoPlace(temporary, path)
}

// SyncDir writes the names in a directory to the disk. The fsync of a file covers only its content.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	if err := dir.Sync(); !unsupported(err) {
		return err
	}
	return nil
}
