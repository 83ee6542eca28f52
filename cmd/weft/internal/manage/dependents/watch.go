// Package dependents looks after the containers that a move does not stop itself. It starts those again that have
// failed because they need a moved container, and only names the others that no longer run.
//
// Entry points: [CheckRestart] and [CheckRecreation] for the plan, [Record] before the stop, [Watch.NewRecovery] after
// the start, and [Watch.DescribeDown] at the end.
package dependents

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Other is a container outside the move that ran before it. Journals store it.
type Other struct {
	ID, Name string
	// Sharer is set if the container is in the PID or IPC namespace of a moved one, which Docker's list does not tell.
	Sharer bool `json:",omitempty"`
}

// Watch has the containers of a host as they were before a move.
type Watch struct {
	Docker docker.Client
	Moved  []engine.Container // Moved has the inspected containers that the move stops.
	Others []Other
}

// Record returns the containers that run beside the moved ones, added to those that a killed run has recorded.
// listed has all containers of the host.
func Record(ctx context.Context, client docker.Client, listed, moved []engine.Container, earlier []Other) ([]Other, error) {
	listed = outside(listed, moved)
	sharers, err := findSharers(ctx, client, listed, moved)
	if err != nil {
		return nil, err
	}
	others := slices.Clone(earlier)
	for _, c := range listed {
		known := slices.ContainsFunc(earlier, func(o Other) bool { return o.ID == c.ID })
		if c.State.Running && c.State.Status != "restarting" && !c.IsSwarmTask() && !known {
			others = append(others, Other{ID: c.ID, Name: c.Name, Sharer: contains(sharers, c)})
		}
	}
	return others, nil
}

func outside(all, moved []engine.Container) []engine.Container {
	return slices.DeleteFunc(slices.Clone(all), func(c engine.Container) bool { return contains(moved, c) })
}

func contains(list []engine.Container, c engine.Container) bool {
	return slices.ContainsFunc(list, func(other engine.Container) bool { return other.ID == c.ID })
}

// DescribeDown names the other containers that ran before the move and do not run now. It returns "" if there is none.
// listed has all containers of the host.
func (w Watch) DescribeDown(ctx context.Context, listed []engine.Container) string {
	isDown := func(c engine.Container) bool {
		_, ran := w.find(c)
		return ran && !isUp(c)
	}
	all, err := w.Docker.InspectListed(ctx, listed, isDown)
	if err != nil {
		return fmt.Sprintf("it is unknown whether the other containers run (%v); check them in docker ps", err)
	}
	var down, startable []string
	for _, o := range w.Others {
		i := slices.IndexFunc(all, func(c engine.Container) bool { return c.ID == o.ID || c.Name == o.Name })
		switch {
		case i < 0 || all[i].State.Status == "removing":
			down = append(down, o.Name+" (removed)")
		case all[i].State.Status == "restarting":
			down = append(down, all[i].Name+" (keeps restarting)")
		case !isUp(all[i]):
			down = append(down, fmt.Sprintf("%s (%s)", all[i].Name, all[i].WhyDown()))
			startable = append(startable, all[i].Name)
		}
	}
	if len(down) == 0 {
		return ""
	}
	text := "other containers ran before and do not run now: " + strings.Join(down, ", ")
	if len(startable) > 0 {
		text += "; if they should run, type: " + steps.Line("docker start", startable...)
	}
	return text
}

func (w Watch) find(c engine.Container) (Other, bool) {
	i := slices.IndexFunc(w.Others, func(o Other) bool { return o.ID == c.ID })
	if i < 0 {
		return Other{}, false
	}
	return w.Others[i], true
}

func isUp(c engine.Container) bool { return c.State.Running && c.State.Status != "restarting" }
