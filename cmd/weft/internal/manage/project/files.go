package project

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

// projectFiles says which files a project has, and how Compose gets to read the override.
type projectFiles struct {
	base     []string // the user's files
	override string   // weft's file, which may not exist
	text     string   // the content of the override, or "" if it does not exist
	dotEnv   string   // the .env that may list the files
	list     string   // the quoted value of COMPOSE_FILE that dotEnv needs, if any
	reminder string   // what the user must do so that Compose reads the override, if anything

	projectDir string // Compose's --project-directory, if any
	listEdited bool   // whether weft's line in dotEnv yields other files than base and override
}

func (f projectFiles) dir() string            { return filepath.Dir(f.base[0]) }
func (f projectFiles) withOverride() []string { return append(slices.Clone(f.base), f.override) }

// workingDir returns the directory that gives the project its name, its .env and its relative paths.
func (f projectFiles) workingDir() string { return cmp.Or(f.projectDir, f.dir()) }

// findFiles finds the files of the project, and chooses the name of the override.
func findFiles(o Options) (projectFiles, error) {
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
	f := projectFiles{projectDir: o.ProjectDir}
	if err := composefile.CheckSize(slices.Concat(files, o.envFiles())...); err != nil {
		return f, err
	}
	for _, file := range files {
		text, err := readFile(file)
		if err != nil {
			return f, fmt.Errorf("%w; name the project's files with -f", err)
		}
		if !isOverride(text) {
			f.base = append(f.base, file)
		}
	}
	if len(f.base) == 0 {
		return f, errors.New("no Compose file in this directory or above; go to the project's directory, or name its file with -f")
	}

	automatic := (!listed || len(o.Files) > 0) && f.takesDefaultOverride()
	if automatic {
		f.override = cmp.Or(firstExisting(f.dir(), defaultOverrides), withInfix(f.base[0], ".override"))
	} else {
		f.override = withInfix(f.base[0], ".weft")
		for slices.Contains(baseNames(f.base), filepath.Base(f.override)) { // --undo leaves an edited override to the user.
			f.override = withInfix(f.override, ".weft")
		}
	}
	for _, file := range files {
		if !slices.Contains(f.base, file) {
			f.override = file
		}
	}
	f.dotEnv = filepath.Join(f.workingDir(), ".env")
	switch {
	case len(o.Files) > 0 || !automatic && (len(o.envFiles()) > 0 || o.ProjectDir != ""):
		f.reminder = "give Compose these files: " + steps.Line("-f", repeatFlag("-f", f.withOverride())[1:]...)
	case o.Env("COMPOSE_FILE") != "":
		f.reminder = "run Compose after: " + steps.Line("export", "COMPOSE_FILE="+strings.Join(f.withOverride(), separator))
	case listed:
		f.dotEnv = ".env"
		added := o.addedFiles(".", separator)
		if at := slices.IndexFunc(added, isOverrideFile); at >= 0 { // The user may have changed the first file since.
			f.override = added[at]
		}
		f.list = extendingList(searchUpwards("."), f.override, separator)
		f.listEdited = listDiffers(added, f.withOverride())
	case !automatic:
		names := baseNames(f.withOverride())
		f.list = literalList(names, separator)
		f.listEdited = listDiffers(o.addedFiles(f.dir(), separator), names)
	}
	if o.Undo && len(o.Files) > 0 {
		f.dotEnv = cmp.Or(o.dotEnvListing(f.override, separator), f.dotEnv)
	}
	if f.list != "" && !o.Undo && o.listIsShadowed(f.dotEnv) {
		return f, fmt.Errorf("%s: a later COMPOSE_FILE hides the line that weft added; move yours above weft's comment, and try again", f.dotEnv)
	}

	var err error
	f.text, err = readFile(f.override)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err == nil && !isOverride(f.text) {
		err = fmt.Errorf("%s: weft needs this name, but did not write the file; rename it", f.override)
	}
	return f, err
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
func (f projectFiles) takesDefaultOverride() bool {
	if len(f.base) > 1 || filepath.Clean(f.base[0]) != firstExisting(f.dir(), defaultFiles) || exists(withInfix(f.base[0], ".weft")) {
		return false
	}
	present := firstExisting(f.dir(), defaultOverrides)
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
