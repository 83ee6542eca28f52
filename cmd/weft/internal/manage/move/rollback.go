package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// rollBackAfter goes back after a failure. It returns the cause, and what has become of the networks.
func (p *Plan) rollBackAfter(ctx context.Context, runner steps.Runner, cause error) error {
	_, _ = fmt.Fprintln(runner.Out, "Undoing the steps above:") // A lost terminal must not stop a rollback.
	if err := p.rollBack(ctx, runner); err != nil {
		return fmt.Errorf("%w; undoing failed too: %w", cause, err)
	}
	return fmt.Errorf("%w; %s", cause, p.usesAgain(false))
}

// reverse ends an unfinished move by going back, as the user has asked.
func (p *Plan) reverse(ctx context.Context, runner steps.Runner) error {
	if err := p.rollBack(ctx, runner); err != nil {
		return err
	}
	if len(p.failedMembers()) > 0 {
		return errors.New(p.usesAgain(false))
	}
	return nil
}

// rollBack restores the files and the original networks, and starts as many members as it can. If a file, a network or
// an endpoint cannot be restored, the journal stays. An interrupt does not cancel it.
func (p *Plan) rollBack(ctx context.Context, runner steps.Runner) error {
	ctx = context.WithoutCancel(ctx)
	if err := p.restoreAndStart(ctx, runner); err != nil {
		return fmt.Errorf("%w; the %s is unfinished: correct the cause and repeat this command, or remove %s to give it up", err, p.Verb(), p.journalPath())
	}
	return nil
}

func (p *Plan) restoreAndStart(ctx context.Context, runner steps.Runner) error {
	unfinished := runEach(ctx, runner, p.editSteps(false)) // Such a failure must not keep the containers down.
	targets := p.rollbackTargets(ctx)
	isReplaced := func(t target) bool { return !t.stays }
	hasNewEndpoints := p.move.pins() != nil && (p.resumed || !p.move.Stopped.IsZero())
	if slices.ContainsFunc(targets, isReplaced) || hasNewEndpoints {
		if err := p.removeInSpiteOfStarts(ctx, runner, targets); err != nil {
			return err
		}
		if err := runner.Run(ctx, p.createSteps(targets)...); err != nil {
			return err
		}
	}
	unfinished = cmp.Or(unfinished, p.followMembers(ctx))
	reconnect := slices.Concat(p.connectAllSteps(targets), p.pinSteps(pinOrder, false), p.pinSteps(unpinOrder, false))
	unfinished = cmp.Or(unfinished, runEach(ctx, runner, reconnect))
	if err := p.startMembers(ctx, runner, targets); !errors.As(err, new(startError)) {
		unfinished = cmp.Or(unfinished, err)
	}
	_, err := p.awaitMembers(ctx, runner, targets)
	if err != nil && len(p.failedMembers()) == 0 { // The last line names those that have failed.
		p.warnings = append(p.warnings, fmt.Sprintf("Warning: %v", err))
	}
	if unfinished != nil {
		return unfinished
	}
	return runner.Run(ctx, p.options.Docker.RemoveJournal(p.journalPath()))
}

// runEach runs all steps in spite of failures, and returns the first.
func runEach(ctx context.Context, runner steps.Runner, list []steps.Step) (failure error) {
	for _, step := range list {
		failure = cmp.Or(failure, runner.Run(ctx, step))
	}
	return failure
}

// rollbackTargets returns the original networks. Those stay that the move has not removed, unless stopped members need
// their addresses back: before Docker 29, the engine refuses --ip in a subnet that it chose.
func (p *Plan) rollbackTargets(ctx context.Context) []target {
	targets := p.targets(false)
	for i, r := range p.move.Networks {
		needsSubnet := p.move.keepsAddresses(r.name()) && p.beforeDocker29() && !p.move.Stopped.IsZero()
		targets[i].stays = p.isIntact(ctx, r) && !needsSubnet
	}
	return targets
}

// removalTries is how often a rollback stops the members that another program starts again.
const removalTries = 3

// removeInSpiteOfStarts stops the members, also those that have come during the move, and removes the networks.
func (p *Plan) removeInSpiteOfStarts(ctx context.Context, runner steps.Runner, targets []target) (err error) {
	for range removalTries {
		if err = p.followMembers(ctx); err != nil {
			return err
		}
		p.move.Stopped = time.Time{}
		if err = p.saveJournal(); err != nil {
			return err
		}
		if err = runner.Run(ctx, slices.Concat(p.stopSteps(), p.disconnectSteps(targets), p.removeSteps(targets))...); err == nil {
			return nil
		}
		if p.followMembers(ctx) != nil || !slices.ContainsFunc(p.move.Members, p.runs) {
			break
		}
	}
	return err
}
