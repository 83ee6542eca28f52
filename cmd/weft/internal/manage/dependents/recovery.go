package dependents

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

const (
	// steadyRounds is how many rounds a dependent must run in a row. A program needs a moment to find that it cannot.
	steadyRounds = 3
	// firstPause and longestPause limit the rounds between two starts of a dependent. The pause doubles.
	firstPause, longestPause = 2, 16
)

// Recovery starts the dependents again after one start of the moved containers.
type Recovery struct {
	Watch
	runner     steps.Runner
	round      int
	dependents []*dependent // in the order in which they were found, so an owner comes before its sidecars
}

// dependent is another container that has failed or was cut off because of the move.
type dependent struct {
	engine.Container      // as last seen
	steadySince      int  // the first round of its present run
	nextStart, pause int  // in rounds
	relapsed         bool // whether it has failed again after a start
}

// NewRecovery returns a recovery that shows its starts through the runner.
func (w Watch) NewRecovery(runner steps.Runner) *Recovery { return &Recovery{Watch: w, runner: runner} }

// Round starts the dependents that are due, and returns an error unless all run steadily. The caller repeats it about
// every second. all has the host's containers, with the details of the moved ones. last means that the wait has expired.
func (r *Recovery) Round(ctx context.Context, all []engine.Container, last bool) (failure error) {
	ctx = context.WithoutCancel(ctx)
	all, err := r.Docker.InspectListed(ctx, all, r.needsDetails)
	if err != nil {
		return err
	}
	r.round++
	r.followDependents(ctx, all)
	for _, d := range r.dependents {
		failure = cmp.Or(failure, r.tend(ctx, d, all, last))
	}
	return failure
}

func (r *Recovery) needsDetails(c engine.Container) bool {
	other, ran := r.find(c)
	isOrJoins := func(d *dependent) bool { return d.ID == c.ID || c.SharesNetworkOf(d.Container) }
	return ran && (!isUp(c) || other.Sharer || slices.ContainsFunc(r.dependents, isOrJoins))
}

// followDependents updates the dependents, and adds those that need a moved container or another dependent.
func (r *Recovery) followDependents(ctx context.Context, all []engine.Container) {
	r.dependents = slices.DeleteFunc(r.dependents, func(d *dependent) bool {
		i := slices.IndexFunc(all, func(c engine.Container) bool { return c.ID == d.ID })
		if i >= 0 {
			d.Container = all[i]
		}
		return i < 0
	})
	causes := r.affected()
	for i := 0; i < len(causes); i++ { // The list grows along a chain of dependents.
		for _, c := range all {
			if _, ran := r.find(c); !ran || contains(causes, c) || !mayNeed(c, causes[i]) {
				continue
			}
			if c.State.Restarting || r.wasStoppedByMove(ctx, c) || isCutOff(c, causes[i], all) {
				r.dependents = append(r.dependents, &dependent{Container: c, steadySince: r.round, pause: firstPause})
				causes = append(causes, c)
			}
		}
	}
}

// affected returns the moved containers and the dependents.
func (r *Recovery) affected() []engine.Container {
	list := slices.Clone(r.Moved)
	for _, d := range r.dependents {
		list = append(list, d.Container)
	}
	return list
}

// wasStoppedByMove reports whether a container that may need an affected one is down because of it.
func (r *Recovery) wasStoppedByMove(ctx context.Context, c engine.Container) bool {
	if c.State.Status != "exited" {
		return false
	}
	killedWithOwner := slices.ContainsFunc(r.affected(), c.SharesProcessesOf)
	if !killedWithOwner && !hasFailed(c) {
		return false
	}
	stopped, known := r.Docker.StoppedManually(ctx, c.ID)
	if !known { // Most servers exit with 0 at docker stop.
		return c.State.ExitCode != 0
	}
	return !stopped
}

// isCutOff reports whether a running container is left in a namespace of an earlier run of its owner.
func isCutOff(c, owner engine.Container, all []engine.Container) bool {
	hasRestarted := func(now engine.Container) bool {
		return now.ID == owner.ID && isUp(now) && now.State.StartedAt.After(c.State.StartedAt)
	}
	isInspected := !c.State.StartedAt.IsZero()
	return isInspected && c.State.Status == "running" && c.SharesNamespaceOf(owner) && slices.ContainsFunc(all, hasRestarted)
}

// tend starts a dependent if that is due, and returns an error unless it runs steadily or is meant to be down.
func (r *Recovery) tend(ctx context.Context, d *dependent, all []engine.Container, last bool) error {
	cutOffFrom := func(owner engine.Container) bool { return isCutOff(d.Container, owner, all) }
	switch {
	case d.State.Restarting:
		d.steadySince = r.round + 1
		d.relapsed = true
		return fmt.Errorf("%s, which needs a moved container, keeps restarting", d.Name)
	case r.wasStoppedByMove(ctx, d.Container):
		d.relapsed = d.nextStart > 0
		if r.round >= d.nextStart {
			r.run(ctx, "start", d)
		}
		return fmt.Errorf("%s, which needs a moved container, no longer runs (%s)", d.Name, d.WhyDown())
	case slices.ContainsFunc(r.affected(), cutOffFrom):
		r.run(ctx, "restart", d)
	}
	isNew := isUp(d.Container) && r.round < d.steadySince+steadyRounds
	if isNew && (d.relapsed || !last) {
		return fmt.Errorf("%s, which needs a moved container, no longer runs steadily", d.Name)
	}
	return nil
}

func (r *Recovery) run(ctx context.Context, command string, d *dependent) {
	_ = r.runner.Run(ctx, r.Docker.Step(command, d.Name)) // The next round sees a failure.
	d.steadySince = r.round
	d.nextStart = r.round + d.pause
	d.pause = min(2*d.pause, longestPause)
}
