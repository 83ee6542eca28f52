package move

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// withDownAfterKill adds the containers that an earlier run has left down to the error of a run that has not begun.
func (p *Plan) withDownAfterKill(ctx context.Context, err error) error {
	if !p.resumed {
		return err
	}
	if down := p.describeDown(context.WithoutCancel(ctx)); down != "" {
		return fmt.Errorf("%w; %s", err, down)
	}
	return err
}

// describeDown names the containers that ran before the move and do not run now, each with the command that starts it.
// It returns "" if there is none.
func (p *Plan) describeDown(ctx context.Context) string {
	all, err := p.listStates(ctx)
	if err != nil {
		return fmt.Sprintf("it is unknown whether the containers run (%v); check %s in docker ps", err, strings.Join(p.move.running(), ", "))
	}
	p.setMembers(p.move.selectMembers(all))
	var clauses []string
	for _, m := range p.move.Ended {
		clauses = append(clauses, describeEnded(m, all)...)
	}
	for _, m := range p.move.Members {
		if p.lastSeen[m.ID].State.Restarting {
			clauses = append(clauses, fmt.Sprintf("%s keeps restarting; to see why, type: docker logs %[1]s", m.Name))
		}
	}
	clauses = append(clauses, p.describeFailed(ctx)...)
	if names := namesOf(p.cutOffSidecars()); len(names) > 0 {
		clauses = append(clauses, fmt.Sprintf("%s had the network of a container that has stopped since; once that runs, type: %s",
			strings.Join(names, ", "), steps.Line("docker restart", names...)))
	}
	if others := p.others().DescribeDown(ctx, all); others != "" {
		clauses = append(clauses, others)
	}
	return strings.Join(clauses, "; ")
}

// describeEnded describes a member that has finished or was removed, unless a container of its name runs.
func describeEnded(m member, all []engine.Container) []string {
	i := slices.IndexFunc(all, func(c engine.Container) bool { return c.Name == m.Name && c.State.Status != "removing" })
	switch {
	case i >= 0 && all[i].State.Running:
		return nil
	case i >= 0 && all[i].ID == m.ID:
		return []string{fmt.Sprintf("%s has ended with exit code 0, and was not started again; to run it once more, type: docker start %[1]s", m.Name)}
	case i >= 0:
		return []string{fmt.Sprintf("another program has recreated %s, which does not run; to start it, type: docker start %[1]s", m.Name)}
	case m.Recreate != "":
		return []string{fmt.Sprintf("another program has removed %s; to create it again, type: %s", m.Name, m.Recreate)}
	}
	return []string{fmt.Sprintf("another program has removed %s, so create it again if you need it", m.Name)}
}

// describeFailed describes the members that should run. If an unfinished move has removed a network, docker start
// would fail, or start them on a network that has not passed the checks.
func (p *Plan) describeFailed(ctx context.Context) []string {
	failed := p.failedMembers()
	if len(failed) == 0 {
		return nil
	}
	names := namesOf(failed)
	isRemoved := func(r *replacement) bool { return !p.isIntact(ctx, r) }
	if _, err := os.Stat(p.journalPath()); err == nil && (p.move.Task != nil || slices.ContainsFunc(p.move.Networks, isRemoved)) {
		command := p.move.command(p.options.Sudo, p.move.leavesWeft() != p.reverses())
		return []string{fmt.Sprintf("these containers are down: %s; once the cause is corrected, type: %s", strings.Join(names, ", "), command)}
	}
	var reasons []string
	for _, m := range failed {
		reasons = append(reasons, fmt.Sprintf("%s is down (%s)", m.Name, p.lastSeen[m.ID].WhyDown()))
	}
	return []string{strings.Join(reasons, ", ") + "; correct the cause, and type: " + steps.Line("docker start", names...)}
}
