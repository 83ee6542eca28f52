package composefile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// backupPrefix begins the name of the copy that a file has while it is overwritten.
const backupPrefix = ".weft-backup-"

// overwriteWithBackup keeps a copy of the earlier text until the new one is on the disk, because a power cut can leave
// blocks of both. A directory that this user cannot write gets no copy.
func overwriteWithBackup(dir *os.Root, f *os.File, before, after string) error {
	backup := backupPrefix + filepath.Base(f.Name())
	private := syscall.Stat_t{Uid: uint32(os.Geteuid()), Gid: uint32(os.Getegid()), Mode: 0o600}
	err := replaceAtomically(dir, backup, &private, before)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return overwrite(f, len(before), after)
	}
	if err != nil {
		return err
	}
	if err := overwrite(f, len(before), after); err != nil {
		return err
	}
	return safefile.Remove(filepath.Join(dir.Name(), backup))
}

// CheckIntact returns an error if [Replace] was interrupted while it overwrote a file. Only the user can tell a torn
// write from a later edit.
func CheckIntact(path string) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	backup := filepath.Join(filepath.Dir(path), backupPrefix+filepath.Base(path))
	if info, _ := os.Lstat(backup); info == nil || !info.Mode().IsRegular() {
		return nil
	}
	earlier, backupErr := safefile.ReadRegular(backup, MaxSize)
	present, fileErr := safefile.ReadRegular(path, MaxSize)
	if backupErr == nil && fileErr == nil && bytes.Equal(earlier, present) {
		return nil
	}
	return fmt.Errorf("%s: weft was interrupted while writing it; if it is damaged, type: %s; then remove that backup, and repeat this command",
		path, steps.Line("cp", backup, path))
}
