package move

import (
	"context"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// runs reports whether a member ran when it was last seen.
func (p *Plan) runs(m member) bool { return p.lastSeen[m.ID].State.Running }

// mustKeepRunning reports whether a stop would harm a member. The plan refuses such a one, but it can come later.
func (p *Plan) mustKeepRunning(m member) bool {
	c := p.lastSeen[m.ID]
	return c.State.Running && (c.HostConfig.AutoRemove || c.State.Paused || c.IsSwarmTask())
}

// toRestart returns the members that the move stops and starts.
func (p *Plan) toRestart() []member {
	return p.move.membersWhere(func(m member) bool { return m.Running && !p.mustKeepRunning(m) })
}

// stopSteps returns the steps that stop the members, those first that depend on others.
func (p *Plan) stopSteps() (list []steps.Step) {
	for _, members := range slices.Backward(inStages(p.toRestart())) {
		stop := p.options.Docker.Step(append([]string{"stop"}, namesOf(members)...)...)
		stopAll := stop.Do
		stop.Do = func(ctx context.Context) error {
			err := stopAll(ctx) // Docker stops the others even if one has been removed.
			if err != nil && (p.followMembers(ctx) != nil || slices.ContainsFunc(p.stillMembers(members), p.runs)) {
				return err
			}
			return p.markStopped()
		}
		list = append(list, stop)
	}
	return list
}

// markStopped records that whatever starts from now on was not stopped by the move, unless that is recorded already.
func (p *Plan) markStopped() error {
	if !p.move.Stopped.IsZero() {
		return nil
	}
	p.move.Stopped = time.Now()
	return p.saveJournal()
}

// disconnectSteps returns the steps that take the members which must keep running off the networks that are removed.
func (p *Plan) disconnectSteps(targets []target) (list []steps.Step) {
	for _, m := range p.move.membersWhere(p.mustKeepRunning) {
		for _, t := range targets {
			if !t.stays && p.lastSeen[m.ID].AttachedTo(t.Name) {
				list = append(list, p.options.Docker.Step("network", "disconnect", t.Name, m.Name))
			}
		}
	}
	return list
}

// stillMembers returns the present state of those members that exist, and are to run.
func (p *Plan) stillMembers(members []member) []member {
	return p.move.membersWhere(func(m member) bool {
		return m.Running && slices.ContainsFunc(members, func(earlier member) bool { return earlier.ID == m.ID })
	})
}
