package engine

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// ComposeProject has the arguments with which Compose has created a container.
type ComposeProject struct {
	Name     string   `json:"name"`
	Dir      string   `json:"dir"`
	Files    []string `json:"files"`              // Files are absolute, or relative to Dir.
	EnvFiles []string `json:"envFiles,omitempty"` // EnvFiles are too.
	Version  string   `json:"-"`                  // Version is that of Compose.
}

// ComposeProjectOf reads a container's labels. It returns the zero value unless the container is a service's replica.
func ComposeProjectOf(labels map[string]string) ComposeProject {
	const prefix = "com.docker.compose."
	if labels[prefix+"oneoff"] != "False" {
		return ComposeProject{}
	}
	dir := labels[prefix+"project.working_dir"]
	return ComposeProject{
		Name:     labels[prefix+"project"],
		Dir:      dir,
		Files:    SplitComposePaths(labels[prefix+"project.config_files"], dir),
		EnvFiles: SplitComposePaths(labels[prefix+"project.environment_file"], dir),
		Version:  labels[prefix+"version"],
	}
}

// SplitComposePaths splits a label in which Compose has joined paths with commas. It does not escape the commas within
// a path. dir is the project's directory.
//
// Upstream: Compose 2.40.3: cmd/compose/compose.go, ToProject.
func SplitComposePaths(list, dir string) (paths []string) {
	for list != "" {
		end := firstPathLength(list, dir)
		if end > 0 {
			paths = append(paths, list[:end])
		}
		list = strings.TrimPrefix(list[end:], ",")
	}
	return paths
}

func firstPathLength(list, dir string) int {
	start := 0
	if rest, ok := strings.CutPrefix(list, dir); ok && path.IsAbs(rest) {
		start = len(dir)
	}
	for i := start; i < len(list); i++ {
		if list[i] == ',' && separatesPaths(list[:i], list[i+1:]) {
			return i
		}
	}
	return len(list)
}

// separatesPaths reports whether a comma between two texts ends a path. Only Compose 1 writes relative paths.
func separatesPaths(before, after string) bool {
	hasExtension := func(extension string) bool { return strings.HasSuffix(before, extension) }
	if path.IsAbs(after) || slices.ContainsFunc([]string{".yaml", ".yml", ".json", ".env"}, hasExtension) {
		return true
	}
	return !path.IsAbs(before) && !strings.HasPrefix(after, " ")
}

// ComposeProjects returns the projects that have containers, sorted by name. If the containers of a project differ,
// the one with the most files counts.
func (e *Engine) ComposeProjects() []ComposeProject {
	byName := map[string]ComposeProject{}
	for _, c := range e.Containers {
		if len(c.Project.Files) > len(byName[c.Project.Name].Files) {
			byName[c.Project.Name] = c.Project
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b ComposeProject) int { return strings.Compare(a.Name, b.Name) })
}
