package migrate

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// journal is the state of a project before it was stopped. It is a file beside the project while the containers are
// replaced, so that the next run can finish one that was killed.
type journal struct {
	Running     []string                  `json:"running"`     // the replicas that ran
	Probes      []compare.Probe           `json:"probes"`      // the probes that passed
	Mounts      map[string][]engine.Mount `json:"mounts"`      // the mounts of each replica
	NewOverride bool                      `json:"newOverride"` // whether the project had no override of weft

	Unhealthy []string         `json:"unhealthy,omitempty"` // the replicas that failed their health checks
	Completed []string         `json:"completed,omitempty"` // the replicas that had exited with success
	Unset     []string         `json:"unset,omitempty"`     // the variables that had no value
	Baseline  compare.Baseline `json:"baseline,omitzero"`

	Others []dependents.Other `json:"others,omitempty"` // the host's other containers that ran
}

func (p *Plan) journalPath() string {
	if p.options.pins() {
		return filepath.Join(p.files.dir(), ".weft-pin-"+p.config.Name+".json")
	}
	return filepath.Join(p.files.dir(), ".weft-migrate-"+p.config.Name+".json")
}

// readJournal makes the plan treat the containers as they were before a killed run.
func (p *Plan) readJournal() error {
	const ifDamaged = "remove it, repeat this command, and then start the services that should run"
	resumed := new(journal)
	found, err := docker.ReadJournal(p.journalPath(), resumed, ifDamaged)
	if !found {
		return p.options.adviseSudo(err)
	}
	p.resumed = resumed
	p.separateUnfinished()
	for i, c := range p.containers {
		if err := checkVolumes(c, p.resumed.Mounts[replicaOf(c)]); err != nil {
			return fmt.Errorf("%w; to go on without it, remove %s", err, p.journalPath())
		}
		if _, recorded := p.resumed.Mounts[replicaOf(c)]; recorded {
			p.containers[i].State.Running = slices.Contains(p.resumed.Running, replicaOf(c))
		}
	}
	if len(p.containers) > 0 && !p.options.pins() {
		p.notef("An earlier `weft migrate` did not finish. The services that ran before it start again. If that is outdated, remove %s.", p.journalPath())
	}
	return nil
}

// separateUnfinished finds the containers that Compose was killed in replacing. A replica then exists twice, with the
// same volumes. One of the two must not count as another replica.
//
// Upstream: Compose 2.40.3: pkg/compose/convergence.go, recreateContainer.
func (p *Plan) separateUnfinished() {
	var rest []engine.Container
	for _, c := range p.containers {
		if slices.ContainsFunc(p.containers, func(other engine.Container) bool { return isDuplicateOf(c, other) }) {
			p.unfinished = append(p.unfinished, c.Name)
		} else {
			rest = append(rest, c)
		}
	}
	p.containers = rest
}

// isDuplicateOf reports whether c is the one to remove of a replica's two containers. That is the newer one, unless it
// has started: Compose 1 starts a container before it removes the predecessor.
//
// Upstream: Compose 1.29.2: compose/service.py, recreate_container.
func isDuplicateOf(c, other engine.Container) bool {
	if replicaOf(c) != replicaOf(other) {
		return false
	}
	if other.Created.Before(c.Created) {
		return c.State.Status == "created"
	}
	return c.Created.Before(other.Created) && other.State.Status != "created" && !c.State.Running
}

// resumedProbes returns those probes of the journal that this run can make, and that still fit the project.
func (p *Plan) resumedProbes() []compare.Probe {
	containers := p.byReplica(p.containers)
	names := sortedKeys(replicas(p.containers))
	for _, c := range p.containers {
		for _, endpoint := range c.Endpoints {
			names = append(names, endpoint.Aliases...)
		}
	}
	return slices.DeleteFunc(slices.Clone(p.resumed.Probes), func(b compare.Probe) bool {
		c, found := containers[b.Replica]
		switch {
		case !found:
			return true
		case b.Port.IsValid():
			return !slices.Contains(compare.PortProbes(b.Replica, c), b)
		case b.IsPath():
			return !p.options.Superuser || !c.AttachedTo(b.Path.Network)
		case b.Name != "":
			return !p.options.Superuser || !slices.Contains(names, b.Name)
		}
		return false
	})
}

// withJournal returns the steps with those that write the journal before them, and remove it after them. A rollback
// keeps it if the project does not run again.
func (p *Plan) withJournal(probes []compare.Probe, list []steps.Step) []steps.Step {
	if p.resumed == nil && !p.Recreates() {
		return list
	}
	remove := p.options.Docker.RemoveJournal(p.journalPath())
	removeIfRestored := steps.Step{Do: remove.Do, Skip: p.isDown}
	write := steps.Step{Do: func(context.Context) error { return p.options.adviseSudo(p.writeJournal(probes)) }}
	first := []steps.Step{write.UndoneBy(removeIfRestored)}
	if len(p.unfinished) > 0 {
		first = append(first, p.options.Docker.Step(append([]string{"rm"}, p.unfinished...)...))
	}
	return slices.Concat(first, list, []steps.Step{remove})
}

// writeJournal writes the journal, unless a killed run has left one.
func (p *Plan) writeJournal(probes []compare.Probe) error {
	if p.resumed != nil {
		return nil
	}
	j := journal{Probes: probes, Mounts: map[string][]engine.Mount{}, NewOverride: p.newText != ""}
	for _, c := range p.containers {
		j.Mounts[replicaOf(c)] = c.Mounts
		if p.hadCompleted(c) {
			j.Completed = append(j.Completed, replicaOf(c))
		}
	}
	for _, c := range p.running() {
		j.Running = append(j.Running, replicaOf(c))
		if p.wasUnhealthy(c) {
			j.Unhealthy = append(j.Unhealthy, replicaOf(c))
		}
	}
	j.Baseline = p.baseline
	j.Others = p.watch.Others
	j.Unset = p.config.unset
	return safefile.WriteJSON(p.journalPath(), j)
}

// isDown reports whether a container that ran before the change is not known to run now.
func (p *Plan) isDown(ctx context.Context) bool {
	all, err := p.options.Docker.ListAndInspect(ctx, p.config.filter(), p.config.owns)
	now := p.byReplica(all)
	stopped := func(c engine.Container) bool { return !now[replicaOf(c)].State.Running }
	return err != nil || slices.ContainsFunc(p.running(), stopped)
}
