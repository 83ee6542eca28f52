package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
)

// startMembers starts the members that ran. In a rollback, a failure in one stage does not keep the later ones down.
func (p *Plan) startMembers(ctx context.Context, runner steps.Runner, targets []target) error {
	if err := p.followMembers(ctx); err != nil {
		return err
	}
	if err := p.markStopped(); err != nil { // The stop may have failed, or had nothing to do.
		return err
	}
	list := p.startSteps(targets, p.toRestart())
	if slices.ContainsFunc(targets, func(t target) bool { return t.forward }) {
		return runner.Run(ctx, list...)
	}
	return runEach(ctx, runner, list)
}

func (p *Plan) startSteps(targets []target, members []member) (list []steps.Step) {
	for _, stage := range inStages(members) {
		await := func(ctx context.Context) error { return p.awaitHealthChecks(ctx, stage) }
		start := func(ctx context.Context) error { return p.start(context.WithoutCancel(ctx), targets, stage) }
		list = append(list, steps.Check(await), steps.Step{Line: steps.Line("docker start", namesOf(stage)...), Do: start})
	}
	return append(list, p.publishSteps(members)...)
}

// healthInterval is the pause between two queries for the result of health checks.
const healthInterval = 100 * time.Millisecond

// awaitHealthChecks waits until the health checks that a stage depends on have a result. After a bad result, or when
// the wait has expired, the stage starts anyway: the probes decide about the move, and a rollback must start all.
func (p *Plan) awaitHealthChecks(ctx context.Context, stage []member) error {
	var awaited []string
	for _, m := range stage {
		awaited = append(awaited, m.Awaits...)
	}
	if len(awaited) == 0 {
		return nil
	}
	slices.Sort(awaited)
	awaited = slices.Compact(awaited)
	defer progress.Begin(ctx, "waiting for health checks before the start of %s", strings.Join(namesOf(stage), ", ")).End()
	isStarting := func(c engine.Container) bool { return c.State.Running && c.State.Health.Status == "starting" }
	for deadline := time.Now().Add(p.options.Wait); time.Now().Before(deadline); {
		var now []engine.Container
		if _, err := p.options.Docker.Inspect(ctx, engine.Containers, awaited, &now); err != nil || !slices.ContainsFunc(now, isStarting) {
			return steps.OrInterrupted(ctx, err)
		}
		if !supervise.Sleep(ctx, healthInterval) {
			return steps.Interrupted(ctx)
		}
	}
	return nil
}

// startError means that Docker has refused to start a member. The member is connected, so a later start can succeed.
type startError struct{ error }

// start starts as many of the members as it can, in order. It leaves out those that it cannot connect.
func (p *Plan) start(ctx context.Context, targets []target, members []member) error {
	connected, connectErr := p.reconnect(ctx, targets, members)
	if len(connected) == 0 {
		return connectErr
	}
	return cmp.Or(connectErr, p.startConnected(ctx, targets, connected))
}

// startConnected repeats the failed starts as long as others succeed, since a container may need a later one, as with
// --link.
func (p *Plan) startConnected(ctx context.Context, targets []target, members []member) error {
	started, startErr := p.dockerStart(ctx, members)
	if startErr == nil {
		return nil
	}
	if err := p.followMembers(ctx); err != nil {
		return err
	}
	refused := slices.DeleteFunc(p.stillMembers(members), func(m member) bool { return slices.Contains(started, m.Name) })
	switch {
	case len(refused) == 0:
		return nil
	case len(refused) < len(members):
		return p.start(ctx, targets, refused)
	}
	if _, err := p.reconnect(ctx, targets, refused); err != nil {
		return err
	}
	if slices.ContainsFunc(p.failedMembers(), p.hasCrashed) { // They may need that one, and are started again with it.
		return nil
	}
	return startError{startErr}
}

// parallelStarts limits the containers that start at the same time.
const parallelStarts = 16

// dockerStart returns the names of the members that Docker has started, and its reason for refusing another one.
func (p *Plan) dockerStart(ctx context.Context, members []member) (started []string, failure error) {
	if len(members) > 1 && p.mayStartAtOnce(members) {
		return p.startAtOnce(ctx, members)
	}
	out, stderr, err := p.options.Docker.CLI.Outputs(ctx, append([]string{"start"}, namesOf(members)...)...)
	if err != nil {
		reason, _, _ := strings.Cut(stderr, "\n")
		err = fmt.Errorf("%w: %s", err, strings.TrimPrefix(reason, "Error response from daemon: "))
	}
	return strings.Fields(string(out)), err
}

// startAtOnce uses the API. One command would start the containers in turn, and one for each takes as long as a start.
func (p *Plan) startAtOnce(ctx context.Context, members []member) (started []string, failure error) {
	started = make([]string, len(members))
	var group errgroup.Group
	group.SetLimit(parallelStarts)
	for i, m := range members {
		group.Go(func() error {
			if err := p.options.Docker.Start(ctx, m.Name); err != nil {
				return fmt.Errorf("start %s: %w", m.Name, err)
			}
			started[i] = m.Name
			return nil
		})
	}
	failure = group.Wait()
	return slices.DeleteFunc(started, func(name string) bool { return name == "" }), failure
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
