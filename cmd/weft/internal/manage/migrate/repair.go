package migrate

import (
	"slices"
	"strings"
)

// Compose replaces a network by itself when -f skips the override. It stops and detaches the containers, and connects
// only those that the command needs again, without their aliases.

// detached reports whether a container has no network, and does not share that of another container.
func (c container) detached() bool {
	return len(c.NetworkSettings.Networks) == 0 && !strings.HasPrefix(c.HostConfig.NetworkMode, "container:")
}

// lostNames reports whether a service of a network cannot be found there by its name.
func (p *Plan) lostNames(key string) bool {
	return slices.ContainsFunc(p.containers, func(c container) bool {
		if !slices.Contains(p.config.Services[c.service()].networks(), key) {
			return false
		}
		endpoint, attached := c.NetworkSettings.Networks[p.config.networkName(key)]
		return c.detached() || attached && !slices.Contains(endpoint.Aliases, c.service())
	})
}

// detachedNote says how to start the containers that Compose has left stopped. Nothing tells whether they ran before.
func (p *Plan) detachedNote() []string {
	args := []string{"start"}
	for _, c := range p.containers {
		if c.detached() && !c.State.Running {
			args = append(args, c.name())
		}
	}
	if len(args) == 1 {
		return nil
	}
	return []string{"Stopped containers had lost their networks. If they should run, type: " + dockerCommand(args...)}
}
