package project

import (
	"slices"

	"github.com/weftnet/weft/internal/engine"
)

// labelPrefix begins the labels that Compose sets.
const labelPrefix = "com.docker.compose."

func composeLabel(c engine.Container, key string) string { return c.Config.Labels[labelPrefix+key] }

// composePaths returns the paths in a container's label.
func composePaths(c engine.Container, key string) []string {
	return engine.SplitComposePaths(composeLabel(c, key), composeLabel(c, "project.working_dir"))
}

// owns reports whether a container is a replica of a service. Those of removed services, of compose run and of hooks are not.
func (c config) owns(k engine.Container) bool {
	_, defined := c.Services[k.Service]
	return defined && k.Project.Name == c.Name
}

func (p *Plan) containersOf(service string) []engine.Container {
	return slices.DeleteFunc(slices.Clone(p.containers), func(c engine.Container) bool { return c.Service != service })
}

// running returns the containers of the services that ran before the change.
func (p *Plan) running() []engine.Container {
	return slices.DeleteFunc(slices.Clone(p.containers), func(c engine.Container) bool { return !c.State.Running })
}

// orphans returns the names of the project's containers whose services are no longer in its files.
func (p *Plan) orphans() (names []string) {
	for _, c := range p.others {
		if c.Project.Name == p.config.Name {
			names = append(names, c.Name)
		}
	}
	return names
}
