package migrate

import (
	"encoding/json"
	"maps"
	"path/filepath"

	"github.com/compose-spec/compose-go/v2/template"
)

// An included project has env files of its own, from which its secrets can get their values. Compose prints neither
// those files nor the values.
//
// Upstream: compose-go 2.16.2: loader/include.go, ApplyInclude; loader/environment.go, resolveSecretsEnvironment.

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
	visited map[string]bool
	secrets map[string]string // the values that the env files give, by the secret's name
}

// secretsFromEnvFiles returns the secrets that get their values from the env files of a project, or of one that it
// includes.
func (o Options) secretsFromEnvFiles(files []string, dir string, variables map[string]string) map[string]string {
	w := includeWalk{options: o, visited: map[string]bool{}, secrets: map[string]string{}}
	for _, path := range files {
		w.read(path, dir, variables)
	}
	return w.secrets
}

// read reads a file of the project that has this directory and these variables.
func (w includeWalk) read(path, dir string, variables map[string]string) {
	if w.visited[path] {
		return
	}
	w.visited[path] = true
	var file struct {
		Include []include
		Secrets map[string]struct{ Environment string }
	}
	text, _ := readFile(path) // Compose has accepted the project. A remote file gives no values.
	decodeFile(text, &file)
	for name, secret := range file.Secrets {
		if value, isSet := variables[w.interpolate(secret.Environment, variables)]; isSet {
			w.secrets[name] = value
		}
	}
	for _, entry := range file.Include {
		w.follow(entry, dir, variables)
	}
}

// follow reads an included project. The variables of the including one take precedence over its own.
func (w includeWalk) follow(entry include, outerDir string, outer map[string]string) {
	if len(entry.Path) == 0 {
		return
	}
	locate := func(path string) string {
		path = w.interpolate(path, outer)
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(outerDir, path)
	}
	dir := filepath.Dir(locate(entry.Path[0]))
	if entry.ProjectDir != "" {
		dir = locate(entry.ProjectDir)
	}
	var envFiles []string
	for _, path := range entry.EnvFile {
		envFiles = append(envFiles, locate(path))
	}
	if len(envFiles) == 0 {
		envFiles = []string{filepath.Join(dir, ".env")}
	}
	variables := maps.Clone(outer)
	for _, path := range envFiles {
		text, _ := readFile(path) // A .env is optional.
		maps.Copy(variables, w.options.parseDotEnv(text, variables))
		maps.Copy(variables, outer)
	}
	for _, path := range entry.Path {
		w.read(locate(path), dir, variables)
	}
}

// interpolate replaces the variables in a text.
func (w includeWalk) interpolate(text string, variables map[string]string) string {
	result, err := template.SubstituteWithOptions(text, w.options.lookUpWith(variables), template.WithoutLogging)
	if err != nil {
		return text
	}
	return result
}
