package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// steadyRounds is how many rounds of probes must pass in a row. A program needs a moment to find that it cannot run.
	steadyRounds = 3
	// quietRounds is how many rounds pass before the user is told about the wait.
	quietRounds = 6
)

// awaitMembers waits until the probes pass. A program may end because its database is not ready yet.
// Such members are started again once the others are healthy, and once more when the wait has expired.
func (p *Plan) awaitMembers(ctx context.Context, runner steps.Runner, targets []target) (healthPending bool, err error) {
	if !p.HasContainers() {
		return false, nil
	}
	defer progress.Begin(ctx, "waiting for the containers to answer as before").End()
	tries := restartTries{limit: len(p.move.Members)}
	deadline := time.Now().Add(p.options.Wait)
	passed := 0
	dependents := p.others().NewRecovery(runner)
	for round := 1; supervise.Sleep(ctx, compare.ProbeInterval); round++ {
		if round == quietRounds {
			_, _ = fmt.Fprintf(runner.Out, "Waiting up to %v for the containers to run, be healthy, and answer as before.\n", p.options.Wait)
		}
		if err := p.follow(ctx, engine.NotUp); err != nil {
			return false, err
		}
		expired := time.Now().After(deadline)
		dependentErr := dependents.Round(ctx, p.listed, expired)
		failed := p.failedMembers()
		passed++
		switch {
		case len(failed) == 0:
			restarted := p.restartCutOffSidecars(ctx, runner)
			healthPending, err = p.runProbes(ctx, p.move.Probes, expired)
			err = cmp.Or(err, dependentErr)
			if err != nil || restarted {
				passed = 0
			}
			if expired || passed == steadyRounds || len(p.move.running()) == 0 {
				return healthPending, err
			}
			continue
		case tries.areExhausted(failed, expired):
			return false, p.failure(failed[0])
		case expired || tries.isNew(failed) && p.othersAreReady(ctx):
			tries.add(failed, expired)
			if err := runner.Run(ctx, p.startSteps(targets, failed)...); err != nil {
				return false, err
			}
			deadline = time.Now().Add(p.options.Wait)
		}
		passed = 0
	}
	return false, fmt.Errorf("the check was %w", steps.Interrupted(ctx))
}

// runProbes runs the probes, except those of a member that somebody has paused.
func (p *Plan) runProbes(ctx context.Context, probes []compare.Probe, expired bool) (healthPending bool, err error) {
	var containers []engine.Container
	for _, m := range p.move.Members {
		c := p.lastSeen[m.ID]
		containers = append(containers, c)
		if c.State.Paused {
			probes = slices.DeleteFunc(slices.Clone(probes), func(probe compare.Probe) bool { return probe.Replica == m.Name })
		}
	}
	return p.options.RunProbes(ctx, probes, containers, expired)
}

// othersAreReady reports whether the running members pass their health checks, and answer at their ports. Names and
// paths do not count, since they may lead to failed members.
func (p *Plan) othersAreReady(ctx context.Context) bool {
	running := p.move.membersWhere(p.runs)
	if slices.ContainsFunc(running, func(m member) bool { return p.lastSeen[m.ID].State.Health.Status == "starting" }) {
		return false
	}
	probes := slices.DeleteFunc(slices.Clone(p.move.Probes), func(probe compare.Probe) bool {
		return probe.Name != "" || probe.IsPath() || !slices.Contains(namesOf(running), probe.Replica)
	})
	_, err := p.runProbes(ctx, probes, false)
	return err == nil
}

func (p *Plan) failure(m member) error {
	return fmt.Errorf("%s no longer runs (%s)", m.Name, p.lastSeen[m.ID].WhyDown())
}

// restartTries limits how often failed members are started again. The same members get one try before the wait has
// expired, and one afterwards. Other members get theirs too, since a chain of dependencies recovers link by link.
type restartTries struct {
	tried   []string // the names of the members of each try since the wait began, or since it expired
	limit   int      // how many tries there may be in that time
	expired bool
}

func (r *restartTries) isNew(failed []member) bool {
	return len(r.tried) < r.limit && !slices.Contains(r.tried, triedKey(failed))
}

func (r *restartTries) add(failed []member, expired bool) {
	if expired {
		r.expired, r.tried = true, nil
	}
	r.tried = append(r.tried, triedKey(failed))
}

func (r *restartTries) areExhausted(failed []member, expired bool) bool {
	return r.expired && (expired || !r.isNew(failed))
}

func triedKey(members []member) string {
	return strings.Join(slices.Sorted(slices.Values(namesOf(members))), " ")
}
