package project

import (
	"slices"
	"strings"

	composetext "github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// CompleteCommands gives the commands of Compose in a text the directory, files and profiles with which their project
// runs. Where that would be a guess, the reminder in words stays.
//
// It calls query only if there is such a command. query returns nil if Docker does not respond.
func CompleteCommands(text string, query func() *engine.Engine) string {
	return composetext.Complete(text, func(u composetext.Unfinished) string {
		e := query()
		if e == nil {
			return ""
		}
		projects := e.ComposeProjects()
		i := slices.IndexFunc(projects, func(c engine.ComposeProject) bool { return c.Name == u.Project })
		if i < 0 {
			return ""
		}
		p, found := FindProject(projects[i])
		p = p.Among(e.Containers)
		if !found || !p.isCertain() {
			return ""
		}
		return p.finish(u)
	})
}

// isCertain reports whether weft has read all files of the project, and all its containers come from exactly those.
func (p Project) isCertain() bool {
	withoutOverride := func(files []string) []string {
		return slices.DeleteFunc(slices.Clone(files), func(file string) bool { return file == p.Override })
	}
	differs := func(c engine.Container) bool {
		return !slices.Equal(withoutOverride(pathsIn(c.Project.Dir, c.Project.Files)), withoutOverride(p.options.Files))
	}
	return p.readWhole && !slices.ContainsFunc(p.containers, differs)
}

// finish returns the commands for the project. Orphans stop first, since they keep Compose from replacing a network.
func (p Project) finish(u composetext.Unfinished) string {
	commands := strings.ReplaceAll(u.Program+" "+u.Args, u.Program, p.composeLine(u.Program))
	if services := servicesToName(p.services, p.containers); len(services) > 0 && strings.Contains(u.Args, "up -d") {
		commands = steps.Line(commands, services...)
	}
	var orphans []string
	for _, c := range p.containers {
		if _, defined := p.services[c.Service]; !defined && c.State.Status != "exited" {
			orphans = append(orphans, c.Name)
		}
	}
	if len(orphans) == 0 {
		return p.inDirectory(commands)
	}
	return "this, which first stops the containers of services that the files no longer have: " +
		dockerCommand(append([]string{"stop"}, orphans...)...) + " && " + p.inDirectory(commands)
}
