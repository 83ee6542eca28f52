package migrate

import (
	"github.com/weftnet/weft/internal/engine"
)

// labelPrefix begins the labels that Compose sets.
const labelPrefix = "com.docker.compose."

// image is the output of docker image inspect.
type image struct {
	ID              string
	ContainerConfig any
	Config          struct {
		Env     []string
		Volumes map[string]any
	}
}

func composeLabel(c engine.Container, key string) string { return c.Config.Labels[labelPrefix+key] }

// composePaths returns the paths in a container's label.
func composePaths(c engine.Container, key string) []string {
	return engine.SplitComposePaths(composeLabel(c, key), composeLabel(c, "project.working_dir"))
}

// replicaOf identifies a container of a project, also after it was recreated.
func replicaOf(c engine.Container) string {
	return c.Service + "-" + composeLabel(c, "container-number")
}

// owns reports whether Compose recreates a container with the project. It leaves those of removed services and of
// compose run.
func (c config) owns(k engine.Container) bool {
	_, defined := c.Services[k.Service]
	return defined && composeLabel(k, "project") == c.Name && composeLabel(k, "oneoff") != "True"
}

// filter returns the filter for the containers that have the project's label.
func (c config) filter() engine.Filter {
	return engine.Filter{"label": {"com.docker.compose.project=" + c.Name}}
}

func (p *Plan) byReplica(all []engine.Container) map[string]engine.Container {
	containers := map[string]engine.Container{}
	for _, c := range all {
		if p.config.owns(c) {
			containers[replicaOf(c)] = c
		}
	}
	return containers
}
