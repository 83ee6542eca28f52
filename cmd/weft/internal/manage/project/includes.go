package project

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"go.yaml.in/yaml/v3"
)

// Compose prints a project without saying which of its included files defines what, so weft follows them itself.
//
// Upstream: compose-go 2.16.2: loader/include.go, ApplyInclude.

// include is an entry of a Compose file's include.
type include struct {
	Path       pathList
	ProjectDir string   `json:"project_directory"`
	EnvFile    pathList `json:"env_file"`
}

// UnmarshalJSON also reads the short syntax, which is the path alone.
func (i *include) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &i.Path) == nil {
		return nil
	}
	type long include
	return json.Unmarshal(data, (*long)(i))
}

// pathList is one path, or several.
type pathList []string

// UnmarshalJSON also reads a single path.
func (l *pathList) UnmarshalJSON(data []byte) error {
	var single string
	if json.Unmarshal(data, &single) != nil {
		return json.Unmarshal(data, (*[]string)(l))
	}
	*l = pathList{single}
	return nil
}

// includeWalk reads a project's files and those that they include.
type includeWalk struct {
	options Options
	files   []userFile
}

// readWithIncludes returns the user's files, followed by the local ones that they include.
func (o Options) readWithIncludes(project projectFiles) ([]userFile, error) {
	w := includeWalk{options: o}
	for _, path := range project.base {
		if _, err := w.add(path, false); err != nil {
			return nil, err
		}
	}
	dir, err := filepath.Abs(project.workingDir())
	for i := range len(w.files) {
		w.followAll(i, dir, o.fileVariables(dir))
	}
	return w.files, err
}

// add reads a file, and reports whether it is new.
func (w *includeWalk) add(path string, included bool) (isNew bool, err error) {
	if slices.ContainsFunc(w.files, func(f userFile) bool { return sameFile(f.path, path) }) {
		return false, nil
	}
	text, err := readFile(path)
	if err != nil {
		return false, err
	}
	w.files = append(w.files, userFile{path: path, text: text, planned: text, included: included})
	return true, nil
}

// followAll reads what a file includes. It belongs to the project that has this directory and these variables.
func (w *includeWalk) followAll(index int, dir string, variables map[string]string) {
	var file struct{ Include []include }
	decodeFile(w.files[index].text, &file)
	for i, entry := range file.Include {
		file.Include[i] = w.follow(entry, dir, variables)
	}
	w.files[index].includes = file.Include
}

// follow reads an included project, and returns its entry with absolute paths. That of a remote or unreadable one has
// none. The variables of the including project take precedence over its own.
func (w *includeWalk) follow(entry include, outerDir string, outer map[string]string) include {
	locate := func(paths ...string) (located []string) {
		for _, path := range paths {
			located = append(located, w.interpolate(path, outer))
		}
		return pathsIn(outerDir, located)
	}
	found := include{Path: locate(entry.Path...), EnvFile: locate(entry.EnvFile...)}
	if len(found.Path) == 0 || slices.ContainsFunc(found.Path, func(path string) bool { return !exists(path) }) {
		return include{}
	}
	found.ProjectDir = filepath.Dir(found.Path[0])
	if entry.ProjectDir != "" {
		found.ProjectDir = locate(entry.ProjectDir)[0]
	}
	envFiles := found.EnvFile
	if len(envFiles) == 0 {
		envFiles = []string{filepath.Join(found.ProjectDir, ".env")}
	}
	variables := maps.Clone(outer)
	for _, path := range envFiles {
		text, _ := readFile(path) // A .env is optional.
		maps.Copy(variables, w.options.parseDotEnv(text, variables))
		maps.Copy(variables, outer)
	}
	for _, path := range found.Path {
		isNew, err := w.add(path, true)
		if err != nil {
			return include{} // Compose reports a file that it cannot read.
		}
		if isNew {
			w.followAll(len(w.files)-1, found.ProjectDir, variables)
		}
	}
	return found
}

// interpolate replaces the variables in a text.
func (w *includeWalk) interpolate(text string, variables map[string]string) string {
	result, err := template.SubstituteWithOptions(text, w.options.lookUpWith(variables), template.WithoutLogging)
	if err != nil {
		return text
	}
	return result
}

// includingCopies returns the planned text of a file, with copies in place of the files that it includes. Their own
// paths still lead to the project's directories.
func (f userFile) includingCopies(copyOf func(path string) string) ([]byte, error) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(f.planned), &document); err != nil {
		return nil, err
	}
	escaped := strings.NewReplacer("$", "$$").Replace
	for pair := range slices.Chunk(document.Content[0].Content, 2) {
		if pair[0].Value != "include" || len(pair[1].Content) != len(f.includes) {
			continue
		}
		for i, entry := range f.includes {
			if len(entry.Path) == 0 {
				continue
			}
			var paths, envFiles []string
			for _, path := range entry.Path {
				paths = append(paths, escaped(copyOf(path)))
			}
			for _, path := range entry.EnvFile {
				envFiles = append(envFiles, escaped(path))
			}
			replaced := map[string]any{"path": paths, "project_directory": escaped(entry.ProjectDir), "env_file": envFiles}
			if err := pair[1].Content[i].Encode(replaced); err != nil {
				return nil, err
			}
		}
	}
	return yaml.Marshal(&document)
}
