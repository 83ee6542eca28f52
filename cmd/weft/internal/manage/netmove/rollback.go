package netmove

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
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

// rollBack restores the original network. If that fails, the journal stays. An interrupt does not cancel it.
func (p *Plan) rollBack(ctx context.Context, runner steps.Runner) error {
	ctx = context.WithoutCancel(ctx)
	list := p.replaceSteps(p.original(), false)
	if id, err := p.presentID(ctx); err == nil && id == p.move.From.ID {
		list = p.startSteps()
	}
	list = append(list, p.options.Docker.RemoveJournal(p.journalPath()))
	if err := runner.Run(ctx, list...); err != nil {
		return fmt.Errorf("%w; the %s is unfinished: correct the cause and repeat this command, or remove %s to give it up", err, p.Verb(), p.journalPath())
	}
	return nil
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
	unannounced := compare.Baseline{Networks: p.move.Baseline.Networks}
	if len(p.options.Openings(unannounced, p.move.networksWith(n))) > 0 {
		n.Options[record.OptionBridgeName] = p.move.From.compared().BridgeName()
	}
	return n
}
