package install

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// module identifies weft's programs of all releases.
const module = "github.com/weftnet/weft"

// Command is the place of the command weft on a host.
type Command struct {
	Path     string
	Packaged string // Packaged is where a package has the command. A new file at Path would hide it. It may be "".
	// NewerPlugin names a plugin that is newer than the program to install. All plugins share the command, so it stays.
	NewerPlugin string
}

// Install returns the steps that copy program to the command's path. If it must not be copied, note says why.
func (c Command) Install(ctx context.Context, program string) (list []steps.Step, note string) {
	write := steps.Step{Line: steps.Line("install", program, c.Path), Do: func(context.Context) error {
		content, err := os.ReadFile(program)
		if err == nil {
			err = writeProgram(c.Path, content)
		}
		if err != nil {
			return fmt.Errorf("install the command: %w; choose another directory with --bin-dir", err)
		}
		return nil
	}}
	current := c.Current()
	switch {
	case sameContent(program, current):
		return nil, ""
	case current != c.Path:
		return nil, current + " stays at its version: upgrade its package too."
	case !exists(c.Path):
		return []steps.Step{write.UndoneBy(c.remove())}, ""
	case c.NewerPlugin != "":
		return nil, fmt.Sprintf("%s stays: plugin %s is newer than this command.", c.Path, c.NewerPlugin)
	}
	restore, err := c.backUp(ctx)
	if err != nil {
		return nil, fmt.Sprintf("%s stays: %v. Choose another directory with --bin-dir.", c.Path, err)
	}
	return []steps.Step{write.UndoneBy(restore)}, ""
}

// Uninstall returns the steps that remove the command. If it must stay, note says why.
func (c Command) Uninstall(ctx context.Context) (list []steps.Step, note string) {
	if exists(c.Packaged) {
		note = c.Packaged + " stays: remove its package with apt or dnf."
	}
	if !exists(c.Path) {
		return nil, note
	}
	if c.ReadOnly() {
		return nil, c.Path + " stays: its file system is read-only."
	}
	restore, err := c.backUp(ctx)
	if err != nil {
		return nil, fmt.Sprintf("%s stays: %v.", c.Path, err)
	}
	return []steps.Step{c.remove().UndoneBy(restore)}, note
}

// Current returns the path of the command that the host uses.
func (c Command) Current() string {
	if !exists(c.Path) && exists(c.Packaged) {
		return c.Packaged
	}
	return c.Path
}

// IsCopyOf reports whether the file at the command's path is a copy of program.
func (c Command) IsCopyOf(program string) bool {
	info, err := os.Lstat(c.Path)
	return err == nil && info.Mode().IsRegular() && sameContent(program, c.Path)
}

// ReadOnly reports whether the command's directory is on a read-only file system, or would be created on one.
func (c Command) ReadOnly() bool { return isReadOnly(filepath.Dir(c.Path)) }

func isReadOnly(dir string) bool {
	const writable = 2 // W_OK of access(2)
	for !exists(dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return errors.Is(syscall.Access(dir, writable), syscall.EROFS)
}

func (c Command) remove() steps.Step {
	return steps.Step{Line: steps.Line("rm", c.Path), Do: func(context.Context) error { return safefile.Remove(c.Path) }}
}

// backUp returns a step that restores the present file. It fails if weft must not change that file.
func (c Command) backUp(ctx context.Context) (steps.Step, error) {
	if info, err := os.Lstat(c.Path); err != nil || !info.Mode().IsRegular() {
		return steps.Step{}, errors.New("it is a link or a directory")
	}
	if info, err := buildinfo.ReadFile(c.Path); err != nil || info.Main.Path != module {
		return steps.Step{}, errors.New("it is another program")
	}
	if ownedByPackage(ctx, c.Path) {
		return steps.Step{}, errors.New("it belongs to a package")
	}
	content, err := os.ReadFile(c.Path)
	restore := func(context.Context) error { return writeProgram(c.Path, content) }
	return steps.Step{Line: "# restore " + c.Path, Do: restore}, err
}

func ownedByPackage(ctx context.Context, path string) bool {
	if resolved, err := filepath.EvalSymlinks(path); err == nil { // /bin may be a link to /usr/bin.
		path = resolved
	}
	if _, err := (steps.Program{Name: "dpkg-query"}).Output(ctx, "--search", path); err == nil {
		return true
	}
	if !exists("/var/lib/rpm") && !exists("/usr/lib/sysimage/rpm") { // A query would create a database.
		return false
	}
	_, err := steps.Program{Name: "rpm"}.Output(ctx, "--query", "--file", path)
	return err == nil
}

// writeProgram replaces a program atomically, also while it runs.
func writeProgram(path string, content []byte) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := safefile.Write(path, content, 0o755); err != nil {
		return err
	}
	return safefile.SyncFileSystem(dir) // The directory may be new too.
}
