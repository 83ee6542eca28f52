package install

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// Manual is the place of a bundle's pages, examples and share/ on a host. Files that a user has added or edited there
// always stay.
type Manual struct {
	Dir    string
	prefix string // prefix gets links to the man pages and completion scripts, unless it is "".
}

// ManualOf returns the manual that belongs to a command. That of /usr/bin/weft is where the packages have it.
func ManualOf(command string) Manual {
	dir := filepath.Dir(command)
	if resolved, err := filepath.EvalSymlinks(dir); err == nil { // The running command knows only its resolved path.
		dir = resolved
	}
	prefix, name := filepath.Split(dir)
	if prefix != "/" && (name == "bin" || name == "sbin") {
		return Manual{Dir: filepath.Join(prefix, "share/doc/weft"), prefix: prefix}
	}
	return Manual{Dir: filepath.Join(dir, "weft-manual")}
}

// FindManual returns the directory that has a program's docs/, or "".
func FindManual(program string) string {
	for _, dir := range []string{ManualOf(program).Dir, FindBundle(program)} {
		if hasManual(dir) {
			return dir
		}
	}
	return ""
}

func hasManual(dir string) bool { return dir != "" && exists(filepath.Join(dir, "docs/install.md")) }

// Install returns the steps that replace the manual with that of a bundle.
func (m Manual) Install(ctx context.Context, bundle string) ([]steps.Step, error) {
	if !hasManual(bundle) {
		return nil, nil
	}
	files, err := readManual(bundle)
	if err != nil {
		return nil, err
	}
	if m.isPackaged(ctx) {
		return nil, nil
	}
	links := m.linkSteps(files)
	if m.isCurrent(files) {
		return links, nil
	}
	write := steps.Step{Line: "# copy the manual to " + m.Dir, Do: func(context.Context) error { return m.replace(files) }}
	return append([]steps.Step{write}, links...), nil
}

// IsInstalled reports whether Install has written the manual.
func (m Manual) IsInstalled() bool { return exists(m.manifestPath()) }

// Uninstall returns the steps that remove what Install has written.
func (m Manual) Uninstall(ctx context.Context) []steps.Step {
	entries, err := os.ReadDir(m.Dir)
	isEmpty := err == nil && len(entries) == 0 // An uninstall was interrupted.
	isOurs := isEmpty || m.IsInstalled()
	unlink := m.linkSteps(nil)
	if !isOurs || m.isPackaged(ctx) {
		return unlink
	}
	return append(unlink, steps.Step{Line: "# remove weft's files from " + m.Dir, Do: func(context.Context) error { return m.remove() }})
}

// isPackaged asks for the directory and for a page: dpkg may be set to omit pages, and rpm to own no directory.
func (m Manual) isPackaged(ctx context.Context) bool {
	return exists(m.Dir) && (ownedByPackage(ctx, m.Dir) || ownedByPackage(ctx, filepath.Join(m.Dir, "docs/install.md")))
}

// readManual returns the contents of a bundle's manual, by their relative paths.
func readManual(bundle string) (map[string][]byte, error) {
	files := map[string][]byte{}
	read := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		files[name], err = os.ReadFile(filepath.Join(bundle, name))
		return err
	}
	parts := []string{"docs", "examples"}
	// These parts are optional: the bundle of the Dockerfile lacks share, for example.
	for _, part := range []string{"README.md", "CHANGELOG.md", "CONTRIBUTING.md", "RELEASING.md", "contrib", "share"} {
		if exists(filepath.Join(bundle, part)) {
			parts = append(parts, part)
		}
	}
	for _, part := range parts {
		if err := fs.WalkDir(os.DirFS(bundle), part, read); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func (m Manual) isCurrent(files map[string][]byte) bool {
	for name := range files {
		if info, err := os.Lstat(filepath.Join(m.Dir, name)); err != nil || info.Size() == 0 {
			return false
		}
	}
	return slices.Equal(m.readManifest(), manifestOf(files))
}

// replace removes the earlier files and writes the new ones. The manifest changes in between, so that it lists all of
// weft's files whenever the command is interrupted.
func (m Manual) replace(files map[string][]byte) error {
	if err := makePublicDirs(m.Dir); err != nil {
		return err
	}
	root, err := os.OpenRoot(m.Dir) // No link or line of the manifest leads out of a root.
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := m.removeUnedited(root); err != nil {
		return err
	}
	if err := writeIfMissing(root, manifestName, manifestOf(files).format()); err != nil {
		return err
	}
	if err := safefile.SyncFileSystem(m.Dir); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := writeIfMissing(root, name, files[name]); err != nil {
			return err
		}
	}
	return safefile.SyncFileSystem(m.Dir)
}

func (m Manual) remove() error {
	root, err := os.OpenRoot(m.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := m.removeUnedited(root); err != nil {
		return err
	}
	if info, err := os.Lstat(m.Dir); err == nil && info.IsDir() {
		_ = os.Remove(m.Dir) // It stays if it has files of the user.
	}
	return safefile.SyncFileSystem(filepath.Dir(m.Dir))
}

// removeUnedited removes the files that match the manifest, directories that are then empty, and the manifest.
func (m Manual) removeUnedited(root *os.Root) error {
	for _, entry := range m.readManifest() {
		if entry.isUnedited(root) {
			if err := root.Remove(entry.name); err != nil {
				return err
			}
		}
		for dir := filepath.Dir(entry.name); dir != "."; dir = filepath.Dir(dir) {
			if info, err := root.Lstat(dir); err == nil && info.IsDir() {
				_ = root.Remove(dir) // It stays while it has files.
			}
		}
	}
	if err := root.Remove(manifestName); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// writeIfMissing creates a file and its directories. Everybody can read them, whatever the umask is.
func writeIfMissing(root *os.Root, name string, content []byte) error {
	if err := makePublicDirsIn(root, filepath.Dir(name)); err != nil {
		return err
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	_, err = f.Write(content)
	err = errors.Join(err, f.Chmod(0o644), f.Close())
	if err != nil {
		_ = root.Remove(name) // A partial file would count as edited.
	}
	return err
}

func makePublicDirsIn(root *os.Root, dir string) error {
	if _, err := root.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makePublicDirsIn(root, filepath.Dir(dir)); err != nil {
		return err
	}
	if err := root.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return root.Chmod(dir, 0o755)
}

func makePublicDirs(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makePublicDirs(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}
