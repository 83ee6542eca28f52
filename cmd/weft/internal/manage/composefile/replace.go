package composefile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/weftnet/weft/internal/safefile"
)

// Replace changes the text of a file, unless somebody else has changed it. The file keeps its owner, mode, links and
// extended attributes. After a power cut, it is whole, or else [CheckIntact] names its backup.
func Replace(path, before, after string) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	dir, err := os.OpenRoot(filepath.Dir(target)) // The file that is replaced must be the one that was read.
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	name := filepath.Base(target)
	f, err := dir.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // Sync reports the errors of writing.

	present, err := io.ReadAll(io.LimitReader(f, int64(len(before))+1)) // One more byte shows that the file has grown.
	if err != nil {
		return err
	}
	if string(present) != before {
		return fmt.Errorf("%s %w; repeat this command", path, ErrEdited)
	}
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &stat); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	attributes, _ := syscall.Listxattr(target, nil) // Not every file system has them.
	if stat.Nlink > 1 || attributes > 0 {
		return overwriteWithBackup(dir, f, before, after)
	}
	err = replaceAtomically(dir, name, &stat, after)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EBUSY) { // another user's file, or a mount point
		return overwriteWithBackup(dir, f, before, after)
	}
	return err
}

func replaceAtomically(dir *os.Root, name string, stat *syscall.Stat_t, text string) error {
	temporary := ".weft-edit-" + name
	_ = dir.Remove(temporary) // A power cut may have left it. If it stays, OpenFile fails.
	f, err := dir.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Remove(temporary) }() // It is gone after the rename.
	_, err = f.WriteString(text)
	ownerErr := f.Chown(int(stat.Uid), int(stat.Gid))
	modeErr := syscall.Fchmod(int(f.Fd()), stat.Mode&0o777)
	if err := cmp.Or(err, ownerErr, modeErr, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := dir.Rename(temporary, name); err != nil {
		return err
	}
	return safefile.SyncDir(dir.Name())
}

// overwrite keeps the inode. Blank lines pad the shorter text, so that a full disk or a kill leaves a valid file.
func overwrite(f *os.File, oldSize int, text string) error {
	size := max(oldSize, len(text))
	if _, err := f.WriteAt([]byte(strings.Repeat("\n", size-oldSize)), int64(oldSize)); err != nil {
		return err
	}
	if _, err := f.WriteAt([]byte(text+strings.Repeat("\n", size-len(text))), 0); err != nil {
		return err
	}
	return cmp.Or(f.Truncate(int64(len(text))), f.Sync())
}
