package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// StartNeeds is what Docker looks up at each start of a container. A running container does not notice if it goes.
type StartNeeds struct {
	Paths  []string // Paths has sources of bind mounts and devices. One that is not absolute names a device of CDI.
	Owners []string // Owners has the names or IDs of the containers that must run.
}

// StartNeedsOf returns the needs of an inspected container.
func StartNeedsOf(c engine.Container) (needs StartNeeds) {
	for _, m := range c.Mounts {
		if m.Type == "bind" {
			needs.Paths = append(needs.Paths, m.Source)
		}
	}
	for _, device := range c.HostConfig.Devices {
		needs.Paths = append(needs.Paths, device.PathOnHost)
	}
	needs.Owners = c.NamespaceOwners()
	for _, link := range c.HostConfig.Links {
		target, _, _ := strings.Cut(strings.TrimPrefix(link, "/"), ":")
		needs.Owners = append(needs.Owners, target)
	}
	return needs
}

// Check returns an error if the container of that name would not start, or would get an empty directory in place of a
// path. all has the host's containers. otherwise says how to do without what is missing.
func (n StartNeeds) Check(name string, all []engine.Container, otherwise string) error {
	for _, path := range n.Paths {
		if _, err := os.Stat(path); filepath.IsAbs(path) && errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("container %s would not start as it was, because %s is missing; put it back, or %s", name, path, otherwise)
		}
	}
	for _, owner := range n.Owners {
		i := slices.IndexFunc(all, func(c engine.Container) bool { return c.Name == owner || c.ID == owner })
		if i < 0 { // Compose also accepts the beginning of an ID.
			i = slices.IndexFunc(all, func(c engine.Container) bool { return strings.HasPrefix(c.ID, owner) })
		}
		if i < 0 {
			return fmt.Errorf("container %s would not start again, because the container that it joins is gone (%s); %s", name, owner, otherwise)
		}
		if !all[i].State.Running {
			return fmt.Errorf("container %s would not start again while %s is stopped; first type: %s",
				name, all[i].Name, steps.Line("docker start", all[i].Name))
		}
	}
	return nil
}
