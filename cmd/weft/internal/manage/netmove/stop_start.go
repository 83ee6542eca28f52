package netmove

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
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

func (p *Plan) stopSteps() []steps.Step {
	members := p.toRestart()
	if len(members) == 0 {
		return nil
	}
	stop := p.options.Docker.Step(append([]string{"stop"}, namesOf(members)...)...)
	stopAll := stop.Do
	stop.Do = func(ctx context.Context) error {
		err := stopAll(ctx) // Docker stops the others even if one has been removed.
		if err != nil && (p.followMembers(ctx) != nil || slices.ContainsFunc(p.stillMembers(members), p.runs)) {
			return err
		}
		return p.markStopped()
	}
	return []steps.Step{stop}
}

// markStopped records that whatever starts from now on was not stopped by the move, unless that is recorded already.
func (p *Plan) markStopped() error {
	if !p.move.Stopped.IsZero() {
		return nil
	}
	p.move.Stopped = time.Now()
	return p.saveJournal()
}

// disconnectSteps returns the steps that take the members off the network which must keep running.
func (p *Plan) disconnectSteps() (list []steps.Step) {
	for _, m := range p.move.membersWhere(p.mustKeepRunning) {
		if p.lastSeen[m.ID].AttachedTo(p.name()) {
			list = append(list, p.options.Docker.Step("network", "disconnect", p.name(), m.Name))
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

// startMembers starts the members that ran on the network n.
func (p *Plan) startMembers(ctx context.Context, runner steps.Runner, n network) error {
	if err := p.followMembers(ctx); err != nil {
		return err
	}
	if err := p.markStopped(); err != nil { // The stop may have failed, or had nothing to do.
		return err
	}
	return runner.Run(ctx, p.startSteps(n, p.toRestart())...)
}

func (p *Plan) startSteps(n network, members []member) []steps.Step {
	if len(members) == 0 {
		return nil
	}
	start := func(ctx context.Context) error { return p.start(context.WithoutCancel(ctx), n, members) }
	return append([]steps.Step{{Line: steps.Line("docker start", namesOf(members)...), Do: start}}, p.publishSteps(members)...)
}

// startError means that Docker has refused to start a member. The member is connected, so a later start can succeed.
type startError struct{ error }

// start starts as many of the members as it can, in order. It leaves out those that it cannot connect.
func (p *Plan) start(ctx context.Context, n network, members []member) error {
	connected, connectErr := p.reconnect(ctx, n, members)
	if len(connected) == 0 {
		return connectErr
	}
	return cmp.Or(connectErr, p.startConnected(ctx, n, connected))
}

// startConnected repeats the failed starts as long as others succeed, since a container may need a later one, as with
// --link.
func (p *Plan) startConnected(ctx context.Context, n network, members []member) error {
	out, stderr, startErr := p.options.Docker.CLI.Outputs(ctx, append([]string{"start"}, namesOf(members)...)...)
	if startErr == nil {
		return nil
	}
	if err := p.followMembers(ctx); err != nil {
		return err
	}
	started := strings.Fields(string(out))
	refused := slices.DeleteFunc(p.stillMembers(members), func(m member) bool { return slices.Contains(started, m.Name) })
	switch {
	case len(refused) == 0:
		return nil
	case len(refused) < len(members):
		return p.start(ctx, n, refused)
	}
	if _, err := p.reconnect(ctx, n, refused); err != nil {
		return err
	}
	if slices.ContainsFunc(p.failedMembers(), p.hasCrashed) { // They may need that one, and are started again with it.
		return nil
	}
	reason, _, _ := strings.Cut(stderr, "\n")
	return startError{fmt.Errorf("%w: %s", startErr, strings.TrimPrefix(reason, "Error response from daemon: "))}
}

// failedMembers returns the members that should run, and did not when they were last seen.
func (p *Plan) failedMembers() []member {
	return p.move.membersWhere(func(m member) bool { return m.Running && !p.runs(m) })
}

// hasCrashed reports whether a failed member has started, and its program has ended.
func (p *Plan) hasCrashed(m member) bool {
	c := p.lastSeen[m.ID]
	return p.move.hasStartedAgain(c) && c.State.Error == ""
}
