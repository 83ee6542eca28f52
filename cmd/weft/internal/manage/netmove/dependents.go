package netmove

import (
	"context"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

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

// others returns the watch over the containers that are no members. One that has joined the network is a member now.
func (p *Plan) others() dependents.Watch {
	isMember := func(o dependents.Other) bool { return p.move.hasMember(o.ID) }
	isIdle := func(c engine.Container) bool { return !slices.Contains(p.move.running(), c.Name) }
	return dependents.Watch{
		Docker: p.options.Docker,
		Moved:  slices.DeleteFunc(slices.Clone(p.containers), isIdle),
		Others: slices.DeleteFunc(slices.Clone(p.move.Others), isMember),
	}
}
