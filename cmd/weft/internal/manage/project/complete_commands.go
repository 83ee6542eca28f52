package project

import (
	"slices"
	"strings"

	composetext "github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/internal/engine"
)

// CompleteCommands gives the commands of Compose in a text the directory, files and profiles with which their project
// runs. It calls query only if there is such a command. query returns nil if Docker does not respond.
func CompleteCommands(text string, query func() *engine.Engine) string {
	return composetext.Complete(text, func(u composetext.Unfinished) string {
		e := query()
		if e == nil {
			return ""
		}
		for _, labels := range e.ComposeProjects() {
			if labels.Name != u.Project {
				continue
			}
			if p, found := FindProject(labels); found {
				return p.Among(e.Containers).finish(u)
			}
		}
		return ""
	})
}

// finish returns the commands for the project. Orphans go first, since they keep Compose from replacing a network.
func (p Project) finish(u composetext.Unfinished) string {
	commands := p.inDirectory(strings.ReplaceAll(u.Program+" "+u.Args, u.Program, p.composeLine(u.Program)))
	orphans := p.orphans()
	if len(orphans) == 0 {
		return commands
	}
	return "this, which first deletes the containers of services that the files no longer have: " +
		dockerCommand(append([]string{"rm", "-f"}, orphans...)...) + " && " + commands
}

// orphans returns the names of the containers whose services have left the project's files. A container from other
// files is none, although it has the project's name.
func (p Project) orphans() (names []string) {
	if !p.readWhole {
		return nil
	}
	isOther := func(file string) bool { return !slices.Contains(p.options.Files, file) }
	for _, c := range p.containers {
		_, defined := p.services[c.Service]
		files := existingIn(c.Project.Dir, c.Project.Files)
		if !defined && len(files) > 0 && !slices.ContainsFunc(files, isOther) {
			names = append(names, c.Name)
		}
	}
	return names
}
