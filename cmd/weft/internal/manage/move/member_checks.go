package move

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// ReconnectError refuses a container that Docker cannot put on another network as it is. Only a new one would do.
type ReconnectError struct {
	error
	Container string // Container is its name.
}

// checkContainer refuses a container that would not come back as it is.
func (j journal) checkContainer(c engine.Container) error {
	networks, byID := j.memberOf(c).networks(), j.namedByID(c)
	switch {
	case c.State.Running && c.HostConfig.AutoRemove:
		return fmt.Errorf("container %s has --rm, so stopping would remove it; stop it yourself, and run it again afterwards", c.Name)
	case c.State.Running && c.IsSwarmTask() && len(networks) > 0:
		return fmt.Errorf("container %s is a swarm's task; first type: %s", c.Name, steps.Line("docker", "network", "disconnect", networks[0], c.Name))
	case c.State.Paused:
		return fmt.Errorf("container %s is paused; type: docker unpause %[1]s", c.Name)
	case byID != "" && c.Project.Name != "": // Compose 2.26 does this for every external network.
		program := compose.Program(c.Project.Version)
		return ReconnectError{fmt.Errorf("container %s names the network by its ID, which will change; "+
			"anonymous volumes start empty after these steps: type %s; repeat your command in the directory where you typed it; then type %s; "+
			"or recreate it with Compose 2.40 or later; before a move, see docs/older-engines.md for ports that would open",
			c.Name, compose.InProject(program+" down", c.Project.Name), compose.InProject(program+" up -d", c.Project.Name)), c.Name}
	case byID != "":
		return fmt.Errorf("container %s names the network by its ID, which will change; create it again with %s", c.Name, steps.Line("--network", byID))
	}
	return nil
}

// namedByID returns the name of a replaced network with whose ID a container was created, or "". The beginning of the
// ID counts too. Docker 26 to 29 look that up at each start.
//
// Upstream: Docker 29.6.0: daemon/container_operations.go, normalizeNetMode.
// Upstream: Compose 2.26.1: pkg/compose/create.go, resolveExternalNetwork.
func (j journal) namedByID(c engine.Container) string {
	mode := c.HostConfig.NetworkMode
	isOtherName := c.AttachedTo(mode) && len(mode) < shortID // A name such as db can be the beginning of an ID.
	for _, r := range j.Networks {
		if mode != "" && mode != r.name() && strings.HasPrefix(r.From.ID, mode) && !isOtherName {
			return r.name()
		}
	}
	return ""
}

// checkFixedMACs refuses to lose a fixed MAC address, which not even a rollback could restore. An endpoint
// that has never started is not replaced, and keeps its address.
func (p *Plan) checkFixedMACs(ctx context.Context) error {
	isFixed := func(e engine.Endpoint) bool { return e.FixedMAC != "" && hasStarted(e) }
	i := slices.IndexFunc(p.move.Members, func(m member) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(m.Endpoints)), isFixed)
	})
	if i < 0 {
		return nil
	}
	keeps, err := p.options.Docker.ConnectKeepsMAC(ctx)
	if err != nil || keeps {
		return err
	}
	name := p.move.Members[i].Name
	return ReconnectError{fmt.Errorf("container %s has a fixed MAC address, which Docker %s drops at a connect; "+
		"upgrade to the latest Docker, or remove the container and create it again afterwards", name, p.info.ServerVersion), name}
}

// checkRestart refuses to stop a container that would not return. After a kill, a refusal would keep the others down.
func (p *Plan) checkRestart(ctx context.Context, all []engine.Container) error {
	if p.resumed {
		return nil
	}
	for _, c := range p.containers {
		if c.State.Status != "running" {
			continue
		}
		otherwise := "leave it stopped: " + steps.Line("docker stop", c.Name)
		if err := docker.StartNeedsOf(c).Check(c.Name, all, otherwise); err != nil {
			return err
		}
	}
	return dependents.CheckRestart(ctx, p.options.Docker, all, p.containers)
}
