package netmove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
)

// rollBackAfter goes back after a failure. It returns the cause, and what has become of the network.
func (p *Plan) rollBackAfter(ctx context.Context, runner steps.Runner, cause error) error {
	_, _ = fmt.Fprintln(runner.Out, "Undoing the steps above:") // A lost terminal must not stop a rollback.
	if err := p.rollBack(ctx, runner); err != nil {
		return fmt.Errorf("%w; undoing failed too: %w", cause, err)
	}
	if p.Updates() {
		return fmt.Errorf("%w; the network %s is as it was", cause, p.name())
	}
	return fmt.Errorf("%w; the network %s uses %s again", cause, p.name(), p.move.From.driverText())
}

// reverse ends an unfinished move by going back, as the user has asked.
func (p *Plan) reverse(ctx context.Context, runner steps.Runner) error {
	if err := p.rollBack(ctx, runner); err != nil {
		return err
	}
	if len(p.failedMembers()) > 0 {
		return fmt.Errorf("the network %s uses %s again", p.name(), p.move.From.driverText())
	}
	return nil
}

// rollBack restores the original network, and starts as many members as it can. If the network or an endpoint cannot
// be restored, the journal stays. An interrupt does not cancel it.
func (p *Plan) rollBack(ctx context.Context, runner steps.Runner) error {
	ctx = context.WithoutCancel(ctx)
	if err := p.restoreAndStart(ctx, runner); err != nil {
		return fmt.Errorf("%w; the %s is unfinished: correct the cause and repeat this command, or remove %s to give it up", err, p.Verb(), p.journalPath())
	}
	return nil
}

func (p *Plan) restoreAndStart(ctx context.Context, runner steps.Runner) error {
	n := p.move.From
	var unfinished error // why a member lacks its endpoint, or could not be tried; it must not keep the others down
	if id, err := p.presentID(ctx); err != nil || id != n.ID {
		n = p.original()
		if err := p.removeInSpiteOfStarts(ctx, runner); err != nil {
			return err
		}
		if err := runner.Run(ctx, append(p.createSteps(n, false), steps.Check(p.followMembers))...); err != nil {
			return err
		}
		for _, step := range p.connectAllSteps(n, false) {
			unfinished = cmp.Or(unfinished, runner.Run(ctx, step))
		}
	} else if p.keepsAddresses() && !p.beforeDocker29() { // Earlier engines refuse --ip in a subnet that they chose.
		n.Labels = p.move.To.Labels
		unfinished = p.reconnectStopped(ctx, runner, n)
	}
	if err := p.startMembers(ctx, runner, n); !errors.As(err, new(startError)) {
		unfinished = cmp.Or(unfinished, err)
	}
	_, err := p.awaitMembers(ctx, runner, n)
	if err != nil && len(p.failedMembers()) == 0 { // The last line names those that have failed.
		p.warnings = append(p.warnings, fmt.Sprintf("Warning: %v", err))
	}
	if unfinished != nil {
		return unfinished
	}
	return runner.Run(ctx, p.options.Docker.RemoveJournal(p.journalPath()))
}

// removalTries is how often a rollback stops the members that another program starts again.
const removalTries = 3

// removeInSpiteOfStarts stops the members, also those that have come during the move, and removes the network.
func (p *Plan) removeInSpiteOfStarts(ctx context.Context, runner steps.Runner) (err error) {
	for range removalTries {
		if err = p.followMembers(ctx); err != nil {
			return err
		}
		p.move.Stopped = time.Time{}
		if err = p.saveJournal(); err != nil {
			return err
		}
		if err = runner.Run(ctx, slices.Concat(p.stopSteps(), p.disconnectSteps(), p.removeSteps())...); err == nil {
			return nil
		}
		if p.followMembers(ctx) != nil || !slices.ContainsFunc(p.move.Members, p.runs) {
			break
		}
	}
	return err
}

// original returns the network that a rollback creates. A bridge is named after its network's ID, so it gets the
// earlier name as an option if a rule of the host needs that. The plan of an update has seen to that.
func (p *Plan) original() network {
	if p.Updates() {
		n := p.move.From
		n.Labels = p.move.To.Labels // The pool is new here too, so the addresses must be fixed.
		return n
	}
	n := p.move.From.successor()
	if p.keepsAddresses() {
		n.Labels = p.move.To.Labels
	}
	if p.options.NeedsBridgeName(p.move.From.compared(), n.compared()) {
		n.Options[record.OptionBridgeName] = p.move.From.compared().BridgeName()
	}
	return n
}
