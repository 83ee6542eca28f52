package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// These are the files that Compose looks for, in its order.
var (
	defaultFiles     = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	defaultOverrides = []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}
)

// layout says which files a project has, and how Compose gets to read the override.
type layout struct {
	base     []string // the user's files
	override string   // weft's file, which may not exist
	text     string   // the content of the override, or "" if it does not exist
	dotEnv   string   // the .env that may list the files
	list     string   // the quoted value of COMPOSE_FILE that dotEnv needs, if any
	reminder string   // what the user must do so that Compose reads the override, if anything

	projectDir string // Compose's --project-directory, if any
	listEdited bool   // whether weft's line in dotEnv yields other files than base and override
}

func (l layout) dir() string            { return filepath.Dir(l.base[0]) }
func (l layout) withOverride() []string { return append(slices.Clone(l.base), l.override) }

// workingDir returns the directory that gives the project its name, its .env and its relative paths.
func (l layout) workingDir() string { return cmp.Or(l.projectDir, l.dir()) }

// findFiles finds the files of the project, and chooses the name of the override.
func findFiles(o Options) (layout, error) {
	start := cmp.Or(o.ProjectDir, ".")
	separator := cmp.Or(o.variable(start, "COMPOSE_PATH_SEPARATOR"), ":")
	files := o.Files
	if list := o.variable(start, "COMPOSE_FILE"); len(files) == 0 && list != "" {
		files = strings.Split(list, separator)
	}
	listed := len(files) > 0
	if !listed {
		files = searchUpwards(start)
	}
	l := layout{projectDir: o.ProjectDir}
	if err := composefile.CheckSize(slices.Concat(files, o.envFiles())...); err != nil {
		return l, err
	}
	for _, file := range files {
		text, err := readFile(file)
		if err != nil {
			return l, fmt.Errorf("%w; name the project's files with -f", err)
		}
		if !isOverride(text) {
			l.base = append(l.base, file)
		}
	}
	if len(l.base) == 0 {
		return l, errors.New("no Compose file in this directory or above; go to the project's directory, or name its file with -f")
	}

	automatic := (!listed || len(o.Files) > 0) && l.takesDefaultOverride()
	if automatic {
		l.override = cmp.Or(firstExisting(l.dir(), defaultOverrides), withInfix(l.base[0], ".override"))
	} else {
		l.override = withInfix(l.base[0], ".weft")
		for slices.Contains(baseNames(l.base), filepath.Base(l.override)) { // --undo leaves an edited override to the user.
			l.override = withInfix(l.override, ".weft")
		}
	}
	for _, file := range files {
		if !slices.Contains(l.base, file) {
			l.override = file
		}
	}
	l.dotEnv = filepath.Join(l.workingDir(), ".env")
	switch {
	case len(o.Files) > 0 || !automatic && (len(o.envFiles()) > 0 || o.ProjectDir != ""):
		l.reminder = "give Compose these files: " + steps.Line("-f", repeatFlag("-f", l.withOverride())[1:]...)
	case o.Env("COMPOSE_FILE") != "":
		l.reminder = "run Compose after: " + steps.Line("export", "COMPOSE_FILE="+strings.Join(l.withOverride(), separator))
	case listed:
		l.dotEnv = ".env"
		added := o.addedFiles(".", separator)
		if at := slices.IndexFunc(added, isOverrideFile); at >= 0 { // The user may have changed the first file since.
			l.override = added[at]
		}
		l.list = extendingList(searchUpwards("."), l.override, separator)
		l.listEdited = listDiffers(added, l.withOverride())
	case !automatic:
		names := baseNames(l.withOverride())
		l.list = literalList(names, separator)
		l.listEdited = listDiffers(o.addedFiles(l.dir(), separator), names)
	}
	if o.Undo && len(o.Files) > 0 {
		l.dotEnv = cmp.Or(o.dotEnvListing(l.override, separator), l.dotEnv)
	}
	if l.list != "" && !o.Undo && o.listIsShadowed(l.dotEnv) {
		return l, fmt.Errorf("%s: a later COMPOSE_FILE hides the line that weft added; move yours above weft's comment, and try again", l.dotEnv)
	}

	var err error
	l.text, err = readFile(l.override)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	if err == nil && !isOverride(l.text) {
		err = fmt.Errorf("%s: weft needs this name, but did not write the file; rename it", l.override)
	}
	return l, err
}

// listDiffers reports whether weft's line in .env exists, and yields other files than it should.
func listDiffers(have, want []string) bool {
	return len(have) > 0 && !slices.Equal(slices.Compact(have), want)
}

func isOverrideFile(path string) bool {
	text, err := readFile(path)
	return err == nil && isOverride(text)
}

// takesDefaultOverride reports whether weft's override can have a name that Compose finds by itself.
func (l layout) takesDefaultOverride() bool {
	if len(l.base) > 1 || filepath.Clean(l.base[0]) != firstExisting(l.dir(), defaultFiles) || exists(withInfix(l.base[0], ".weft")) {
		return false
	}
	present := firstExisting(l.dir(), defaultOverrides)
	return present == "" || isOverrideFile(present)
}

// searchUpwards returns the files that Compose reads if nobody names any.
func searchUpwards(dir string) []string {
	for firstExisting(dir, defaultFiles) == "" {
		parent := filepath.Join(dir, "..")
		if !exists(parent) || sameFile(dir, parent) {
			return nil
		}
		dir = parent
	}
	files := []string{firstExisting(dir, defaultFiles)}
	if override := firstExisting(dir, defaultOverrides); override != "" {
		files = append(files, override)
	}
	return files
}

func firstExisting(dir string, names []string) string {
	for _, name := range names {
		if path := filepath.Join(dir, name); exists(path) {
			return path
		}
	}
	return ""
}

// withInfix inserts a text before the extension of a file's name.
func withInfix(path, infix string) string {
	extension := filepath.Ext(path)
	return strings.TrimSuffix(path, extension) + infix + extension
}

func baseNames(paths []string) (names []string) {
	for _, path := range paths {
		names = append(names, filepath.Base(path))
	}
	return names
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// readFile reads a file of the project, unless it is too large.
func readFile(path string) (string, error) {
	if err := composefile.CheckSize(path); err != nil {
		return "", err
	}
	data, err := safefile.ReadRegular(path, composefile.MaxSize)
	return string(data), err
}

// createFile writes a new file for Compose. It ignores root's umask, because whoever runs Compose must read it.
func createFile(path, text string) error { return safefile.Create(path, []byte(text), 0o644) }
