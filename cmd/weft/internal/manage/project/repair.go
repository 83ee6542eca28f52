package project

import (
	"slices"

	"github.com/weftnet/weft/internal/engine"
)

// Compose replaces a network by itself when -f skips the override. It stops and detaches the containers, and connects
// only those that the command needs again, without their aliases.
//
// Upstream: Compose 2.40.3: pkg/compose/create.go, resolveOrCreateNetwork, removeDivergedNetwork.

// LacksServiceAlias reports whether a container is on a network without the name of its service.
func LacksServiceAlias(c engine.Container, network string) bool {
	return c.AttachedTo(network) && !slices.Contains(c.Endpoint(network).Aliases, c.Service)
}

// lostNames reports whether a service of a network cannot be found there by its name.
func (p *Plan) lostNames(key string) bool {
	return slices.ContainsFunc(p.containers, func(c engine.Container) bool {
		if !slices.Contains(p.config.Services[c.Service].networks(), key) {
			return false
		}
		return c.Detached() || LacksServiceAlias(c, p.config.networkName(key))
	})
}

// detachedNote says how to start the containers that Compose has left stopped. Nothing tells whether they ran before.
func (p *Plan) detachedNote() []string {
	args := []string{"start"}
	for _, c := range p.containers {
		if c.Detached() && !c.State.Running {
			args = append(args, c.Name)
		}
	}
	if len(args) == 1 {
		return nil
	}
	return []string{"Stopped containers had lost their networks. If they should run, type: " + dockerCommand(args...)}
}
