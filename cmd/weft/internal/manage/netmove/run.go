package netmove

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/progress"
)

// Run moves the network, and goes back if that fails. It returns the lines of its report, also with an error. The error,
// or else the last line, names the containers that ran before and do not run now.
func (p *Plan) Run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	defer progress.Begin(ctx, "checking the containers and the network").End()
	if err := runner.Run(ctx, steps.Check(p.writeJournal)); err != nil {
		return nil, p.withDownAfterKill(ctx, err)
	}
	if runner.DryRun {
		return nil, runner.Run(ctx, p.stopped.EnabledDuring(p.plannedSteps())...)
	}
	var moveErr error
	move := steps.Step{Do: func(context.Context) error {
		report, moveErr = p.moveOrRollBack(ctx, runner)
		return nil // A plugin that was disabled is disabled again in any case.
	}}
	lasting := context.WithoutCancel(ctx)
	err = runner.Run(lasting, p.stopped.EnabledDuring([]steps.Step{move})...)
	report = slices.Concat(report, p.warnings, p.closedPorts(lasting), p.changedLANAddresses(lasting), p.stopped.LeftRulesNote(p.options.Sudo))
	report = append(report, p.options.LostRoutes(lasting, p.move.Baseline)...)
	down := p.describeDown(lasting)
	err = cmp.Or(moveErr, err)
	switch {
	case err != nil && down != "":
		return report, fmt.Errorf("%w; %s", err, down)
	case err != nil:
		return report, err
	case down != "":
		return append(slices.Concat(report, p.conclusion()), "Warning: "+down), nil
	}
	return append(report, p.conclusion()...), nil
}

// plannedSteps returns the steps of a run in which nothing fails, and no other program changes a container.
func (p *Plan) plannedSteps() []steps.Step {
	n, forward := p.destination(), !p.reverses()
	return slices.Concat(p.stopSteps(), p.removeSteps(), p.createSteps(n, forward), p.connectAllSteps(n, forward), p.startSteps(n, p.toRestart()))
}

func (p *Plan) moveOrRollBack(ctx context.Context, runner steps.Runner) ([]string, error) {
	if p.reverses() {
		return nil, p.reverse(ctx, runner)
	}
	if err := p.moveForward(ctx, runner); err != nil {
		return nil, p.rollBackAfter(ctx, runner, err)
	}
	await := func(ctx context.Context) (bool, error) { return p.awaitMembers(ctx, runner, p.move.To) }
	result, checkErr := p.options.VerifyAfter(ctx, p.move.Baseline, await)
	if checkErr != nil && !p.options.Undo { // A failed check must not keep anybody on weft.
		return nil, p.rollBackAfter(ctx, runner, checkErr)
	}
	if err := p.options.Docker.RemoveJournal(p.journalPath()).Do(ctx); err != nil {
		return nil, err
	}
	if checkErr != nil {
		return result.Unannounced, fmt.Errorf("the network %s uses %s again, but %w", p.name(), p.move.To.driverText(), checkErr)
	}
	return p.options.Summary(p.move.Probes, result), nil
}

// moveForward leads from any state of a move to the new network, with its containers started. The steps of each stage
// are chosen when it begins, since the members may have changed.
func (p *Plan) moveForward(ctx context.Context, runner steps.Runner) error {
	to := p.move.To
	if err := runner.Run(ctx, p.stopSteps()...); err != nil {
		return err
	}
	if err := runner.Run(ctx, p.removeSteps()...); err != nil {
		return p.blameRunning(ctx, err)
	}
	if err := runner.Run(ctx, append(p.createSteps(to, true), steps.Check(p.followMembers))...); err != nil {
		return err
	}
	if err := runner.Run(ctx, append(p.connectAllSteps(to, true), steps.Check(p.checkClosed))...); err != nil {
		return err
	}
	return p.startMembers(ctx, runner, to)
}

// blameRunning explains a failed removal by a container that has started since the stop, if there is one. The user has
// not agreed to restart it, and the plan has not examined it.
func (p *Plan) blameRunning(ctx context.Context, failure error) error {
	if p.followMembers(ctx) != nil {
		return failure
	}
	for _, m := range p.move.Members {
		if p.runs(m) && m.Endpoint != nil {
			return fmt.Errorf("another program has started %s on %s meanwhile; stop that program, if it will do so again, and repeat this command", m.Name, p.name())
		}
	}
	return failure
}

func (p *Plan) checkClosed(ctx context.Context) error {
	_, err := p.options.Compare(ctx, p.move.Baseline)
	return err
}

// presentID returns the ID of the network that has the name now, or "". Docker before 25 can have several.
//
// Upstream: Docker 20.10.24: daemon/network.go, createNetwork.
func (p *Plan) presentID(ctx context.Context) (string, error) {
	var list []network
	if err := p.options.Docker.ListNetworks(ctx, &list); err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(n network) bool { return n.Name != p.name() })
	switch len(list) {
	case 0:
		return "", nil
	case 1:
		return list[0].ID, nil
	}
	return "", fmt.Errorf("several networks have the name %s; remove the unused ones by their IDs", p.name())
}
