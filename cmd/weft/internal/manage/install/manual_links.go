package install

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// linkedDirs are where man and the shells look below a prefix. A manual has its man pages and completion scripts at the
// same paths, and the prefix gets links to them. A link's target shows that it is weft's; all else there stays.
var linkedDirs = []string{
	"share/man/man8", "share/bash-completion/completions", "share/zsh/site-functions", "share/fish/vendor_completions.d",
}

// linkSteps returns the steps after which the prefix has links to these files of the manual, and to no others.
func (m Manual) linkSteps(files map[string][]byte) []steps.Step {
	if m.prefix == "" {
		return nil
	}
	var missing []string
	for name := range files {
		link := filepath.Join(m.prefix, name)
		if slices.Contains(linkedDirs, filepath.Dir(name)) && !exists(link) && !isReadOnly(filepath.Dir(link)) {
			missing = append(missing, name)
		}
	}
	stale := slices.DeleteFunc(m.ownLinks(), func(name string) bool { return files[name] != nil })
	if len(missing) == 0 && len(stale) == 0 {
		return nil
	}
	line := "# link weft's man pages and completion in "
	if len(missing) == 0 {
		line = "# remove links to weft's man pages and completion from "
	}
	share := filepath.Join(m.prefix, "share")
	return []steps.Step{{Line: line + share, Do: func(context.Context) error {
		var errs []error // One directory that fails does not keep the others from their links.
		for _, name := range stale {
			errs = append(errs, os.Remove(filepath.Join(m.prefix, name)))
		}
		for _, name := range missing {
			errs = append(errs, m.link(name))
		}
		errs = append(errs, safefile.SyncFileSystem(share))
		return cmp.Or(errs...)
	}}}
}

func (m Manual) link(name string) error {
	link := filepath.Join(m.prefix, name)
	if err := makePublicDirs(filepath.Dir(link)); err != nil {
		return err
	}
	return os.Symlink(filepath.Join(m.Dir, name), link)
}

// ownLinks returns the links to the manual, relative to the prefix.
func (m Manual) ownLinks() (names []string) {
	for _, dir := range linkedDirs {
		entries, _ := os.ReadDir(filepath.Join(m.prefix, dir)) // The directory may not exist.
		for _, entry := range entries {
			name := filepath.Join(dir, entry.Name())
			if target, err := os.Readlink(filepath.Join(m.prefix, name)); err == nil && target == filepath.Join(m.Dir, name) {
				names = append(names, name)
			}
		}
	}
	return names
}
