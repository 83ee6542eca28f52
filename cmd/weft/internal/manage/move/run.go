package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/progress"
)

// Run carries out a task, and goes back if that fails. It returns the lines of its report, also with an error. The
// error, or else the last line, names the containers that ran before and do not run now.
func (p *Plan) Run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	if p.reverses() {
		return p.run(ctx, runner, []string{fmt.Sprintf("The %s is as it was before the unfinished move.", p.move.subject())})
	}
	return p.run(ctx, runner, p.move.Task.Conclusion)
}

func (p *Plan) run(ctx context.Context, runner steps.Runner, conclusion []string) (report []string, err error) {
	defer progress.Begin(ctx, "checking the containers and their networks").End()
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
	report = slices.Concat(report, p.warnings, p.closedPorts(lasting), p.changedAddresses(lasting), p.stopped.LeftRulesNote(p.options.Sudo))
	report = append(report, p.options.LostRoutes(lasting, p.move.Baseline)...)
	down := p.describeDown(lasting)
	err = cmp.Or(moveErr, err)
	switch {
	case err != nil && down != "":
		return report, fmt.Errorf("%w; %s", err, down)
	case err != nil:
		return report, err
	case down != "":
		return append(slices.Concat(report, conclusion), "Warning: "+down), nil
	}
	return append(report, conclusion...), nil
}

// plannedSteps returns the steps of a run in which nothing fails, and no other program changes a container.
func (p *Plan) plannedSteps() []steps.Step {
	forward := !p.reverses()
	targets := p.targets(forward)
	return slices.Concat(p.editSteps(forward), p.stopSteps(), p.removeSteps(targets), p.createSteps(targets),
		p.connectAllSteps(targets), p.startSteps(targets, p.toRestart()))
}

func (p *Plan) moveOrRollBack(ctx context.Context, runner steps.Runner) ([]string, error) {
	if p.reverses() {
		return nil, p.reverse(ctx, runner)
	}
	targets := p.targets(true)
	if err := p.moveForward(ctx, runner, targets); err != nil {
		return nil, p.rollBackAfter(ctx, runner, err)
	}
	await := func(ctx context.Context) (bool, error) { return p.awaitMembers(ctx, runner, targets) }
	result, checkErr := p.options.Verify(ctx, p.move.Baseline, await)
	if checkErr != nil && !p.options.Undo { // A failed check must not keep anybody on weft.
		return nil, p.rollBackAfter(ctx, runner, checkErr)
	}
	if err := p.options.Docker.RemoveJournal(p.journalPath()).Do(ctx); err != nil {
		return nil, err
	}
	if checkErr != nil {
		return result.Unannounced, fmt.Errorf("%s, but %w", p.usesAgain(true), checkErr)
	}
	if !p.HasContainers() || p.move.pins() != nil {
		return result.Unannounced, nil
	}
	return p.options.Summary(p.move.Probes, result), nil
}

// moveForward leads from any state of a move to the new networks, with the containers started. The steps of each stage
// are chosen when it begins, since the members may have changed.
func (p *Plan) moveForward(ctx context.Context, runner steps.Runner, targets []target) error {
	if err := runner.Run(ctx, slices.Concat(p.editSteps(true), p.pinSteps(pinOrder, true), p.stopSteps())...); err != nil {
		return err
	}
	if err := runner.Run(ctx, p.removeSteps(targets)...); err != nil {
		return p.blameRunning(ctx, err)
	}
	if err := runner.Run(ctx, append(p.createSteps(targets), steps.Check(p.followMembers))...); err != nil {
		return err
	}
	if err := runner.Run(ctx, slices.Concat(p.connectAllSteps(targets), p.pinSteps(unpinOrder, true))...); err != nil {
		return err
	}
	if _, err := p.options.Compare(ctx, p.move.Baseline); err != nil {
		return steps.OrInterrupted(ctx, err)
	}
	return p.startMembers(ctx, runner, targets)
}

// blameRunning explains a failed removal by a container that has started since the stop, if there is one. The user has
// not agreed to restart it, and the plan has not examined it.
func (p *Plan) blameRunning(ctx context.Context, failure error) error {
	if p.followMembers(ctx) != nil {
		return failure
	}
	for _, m := range p.move.Members {
		if networks := m.networks(); p.runs(m) && len(networks) > 0 {
			return fmt.Errorf("another program has started %s on %s meanwhile; stop that program, if it will do so again, and repeat this command", m.Name, networks[0])
		}
	}
	return failure
}

// usesAgain says which driver the move or its rollback has led back to.
func (p *Plan) usesAgain(forward bool) string {
	if p.Updates() || len(p.move.Networks) == 0 {
		return fmt.Sprintf("the %s is as it was", p.move.subject())
	}
	return fmt.Sprintf("the %s uses %s again", p.move.subject(), p.move.Networks[0].side(forward).driverText())
}
