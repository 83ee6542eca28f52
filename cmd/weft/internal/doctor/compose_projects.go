package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// Project is a Compose project whose files are on this host.
type Project struct {
	project.Project
	Nameless []string // the containers that lack the alias of their service
	Stopped  []string // the stopped containers that have lost all networks
}

// ReadProjects reads the files of the Compose projects, and queries the engine for the aliases of their containers.
func (f *Facts) ReadProjects(ctx context.Context) error {
	var errs []error
	for _, labels := range f.Engine.ComposeProjects() {
		files, ok := project.FindProject(labels)
		if !ok {
			errs = append(errs, project.CheckFileSizes(labels))
			continue
		}
		p := Project{Project: files.Among(f.Engine.Containers)}
		for _, c := range f.Engine.Containers {
			if c.Project.Name != p.Name {
				continue
			}
			if c.State.Status != "running" && c.Detached() {
				p.Stopped = append(p.Stopped, c.Name)
			}
			switch {
			case c.Detached() && p.Override != "":
				p.Nameless = append(p.Nameless, c.Name)
			case c.State.Status == "running":
				running, err := f.Engine.Inspect(ctx, c.ID)
				if err != nil && !errors.Is(err, engine.ErrNotFound) {
					errs = append(errs, fmt.Errorf("aliases of container %s: %w", c.Name, err))
				}
				if f.lacksServiceAlias(running) {
					p.Nameless = append(p.Nameless, c.Name)
				}
			}
		}
		f.Projects = append(f.Projects, p)
	}
	return errors.Join(errs...)
}

// lacksServiceAlias reports whether a container lacks its service's name on a network of its own project. One of
// Docker's drivers counts only if it has replaced the container's network, as when weft's lines have left the file.
func (f Facts) lacksServiceAlias(c engine.Container) bool {
	return slices.ContainsFunc(f.Engine.Networks, func(n engine.Network) bool {
		concerned := f.isWeft(n.Driver) || n.Created.After(c.Created)
		return concerned && n.Labels.ComposeProject == c.Project.Name && project.LacksServiceAlias(c, n.Name)
	})
}

// repairedWithProject reports whether a finding about its project covers a container.
func (f Facts) repairedWithProject(c engine.Container) bool {
	return slices.ContainsFunc(f.Projects, func(p Project) bool { return slices.Contains(p.Nameless, c.Name) })
}

// fallenBack returns the networks of a project that lack the driver of its override.
func (f Facts) fallenBack(p Project) (names []string) {
	for _, n := range f.Engine.Networks {
		if n.Labels.ComposeProject == p.Name && f.isWeft(p.Drivers[n.Labels.ComposeNetwork]) && !f.isWeft(n.Driver) {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names
}

// checkProjects finds the Compose projects whose networks Compose has replaced by itself.
func checkProjects(f Facts) (list []health.Finding) {
	for _, p := range f.Projects {
		repair := f.repairAdvice(p)
		if networks := f.fallenBack(p); len(networks) > 0 {
			finding := health.ProjectFellBack.Of("project "+p.Name, "%s, created without %s", strings.Join(networks, ", "), p.Override)
			list = append(list, finding.Doing("%s", repair))
		} else if len(p.Nameless) > 0 {
			finding := health.ProjectNamesLost.Of("project "+p.Name, "%s", strings.Join(p.Nameless, ", "))
			list = append(list, finding.Doing("%s", repair))
		}
	}
	return list
}

// repairAdvice has the command that gives a project's containers their networks and names again. That is weft
// migrate only for a project that it has moved: in any other, it would move the networks that the user left to Docker.
func (f Facts) repairAdvice(p Project) string {
	plugin := f.migratedTo(p)
	if plugin == "" && p.Override == "" {
		return f.recreateAdvice(p, func(c engine.Container) bool { return slices.Contains(p.Nameless, c.Name) })
	}
	var flags []string
	if plugin != "" && plugin != "weft" {
		flags = []string{"--plugin", plugin}
	}
	command := p.Command("", flags...)
	if len(p.Stopped) > 0 {
		command += " && docker start " + strings.Join(p.Stopped, " ")
	}
	return command
}

// recreateLead precedes a command that creates containers again.
const recreateLead = compose.SaveFiles + ", then type: "

// recreateAdvice has the command that recreates the services of the affected containers. It includes their sidecars,
// which would stay in the old network namespaces.
func (f Facts) recreateAdvice(p Project, isAffected func(engine.Container) bool) string {
	var services []string
	for _, c := range f.Engine.Containers {
		if owner, found := explain.NamespaceOwner(f.Engine, c); found && c.Project.Name == p.Name && isAffected(owner) {
			services = append(services, c.Service)
		}
	}
	slices.Sort(services)
	args := append([]string{"up", "-d", "--force-recreate"}, slices.Compact(services)...)
	return recreateLead + p.ComposeCommand(compose.Program(f.composeVersion(p)), args...)
}

// projectOf returns a container's Compose project, if its files are on this host.
func (f Facts) projectOf(c engine.Container) (p Project, found bool) {
	at := slices.IndexFunc(f.Projects, func(p Project) bool { return p.Name == c.Project.Name })
	if at < 0 {
		return p, false
	}
	return f.Projects[at], true
}

// migratedTo returns the name of the plugin to which weft migrate has moved a project, or "".
func (f Facts) migratedTo(p Project) string {
	for _, plugin := range f.Plugins {
		if driver, _ := DriverOf(plugin, f.Drivers); driver != "" && p.MovedTo(driver) {
			return f.pluginName(plugin)
		}
	}
	return ""
}

// composeVersion returns the version of Compose that created a project's networks, or else its containers, or "".
func (f Facts) composeVersion(p Project) string {
	for _, n := range f.Engine.Networks {
		if n.Labels.ComposeProject == p.Name {
			return n.Labels.ComposeVersion
		}
	}
	for _, c := range f.Engine.Containers {
		if c.Project.Name == p.Name {
			return c.Project.Version
		}
	}
	return ""
}
