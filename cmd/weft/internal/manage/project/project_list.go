package project

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// projectsDir is a directory in the plugin's state, with a file for each project that has moved. Docker knows nothing
// of a project that is down. An entry only says where to look: the project's files tell whether it still uses weft.
const projectsDir = "compose-projects"

// Record adds the project to the list in the plugin's state directory. It comes before [Plan.Run].
func (p *Plan) Record(stateDir string) error {
	if p.resumed { // The killed command has done it.
		return nil
	}
	cwd, err := os.Getwd()
	if err != nil {
		return err
	}
	dir, err := filepath.Abs(p.files.workingDir())
	if err != nil {
		return err
	}
	list := filepath.Join(stateDir, projectsDir)
	if err := safefile.EnsurePrivateDir(list); err != nil {
		return err
	}
	return safefile.WriteJSON(filepath.Join(list, p.config.Name+".json"), engine.ComposeProject{
		Name: p.config.Name, Dir: dir, Files: pathsIn(cwd, p.filesAfter()), EnvFiles: existingIn(cwd, p.options.envFiles()),
	})
}

// recordedProjects returns the readable entries of the list.
func recordedProjects(stateDir string) (list []engine.ComposeProject) {
	dir := filepath.Join(stateDir, projectsDir)
	entries, _ := os.ReadDir(dir) // It is missing until a project moves.
	for _, entry := range entries {
		var c engine.ComposeProject
		text, err := readFile(filepath.Join(dir, entry.Name()))
		if err == nil && json.Unmarshal([]byte(text), &c) == nil {
			list = append(list, c)
		}
	}
	return list
}

// MovedProjects returns the projects that would not start without a plugin, because weft migrate has moved them to it.
func MovedProjects(e *engine.Engine, driver, stateDir string) (list []Project) {
	for _, c := range slices.Concat(e.ComposeProjects(), recordedProjects(stateDir)) {
		if slices.ContainsFunc(list, func(p Project) bool { return p.Name == c.Name }) {
			continue
		}
		if p, ok := FindProject(c); ok && p.MovedTo(driver) {
			list = append(list, p)
		}
	}
	return list
}
