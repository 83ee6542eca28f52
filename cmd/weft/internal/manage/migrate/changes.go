package migrate

import (
	"context"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// NeedsConsent reports whether the move to weft may change a path, so that a person has to agree. The way back is never
// refused. Only an opening counts in a repeated run, because the project may be down.
func (p *Plan) NeedsConsent() bool {
	return !p.options.Undo && compare.AnyNeedsConsent(p.prediction.Notes, p.resumed != nil)
}

// predictChanges records the project's present state, and names what will differ from it.
func (p *Plan) predictChanges(ctx context.Context) (err error) {
	if p.resumed != nil {
		p.baseline = p.resumed.Baseline
		if p.baseline.Networks == nil {
			p.notef("Warning: the unfinished run did not record what was closed. Check the project's ports and your firewall rules afterwards.")
		}
		if p.newText == "" && !p.options.Undo { // The user has agreed to this move.
			return nil
		}
	}
	before, after := p.networksBefore(), p.networksAfter(p.added)
	scope := p.config.scope(p.options, p.rules)
	p.prediction, err = scope.Predict(ctx, &p.baseline, p.containers, before, after)
	p.notes = slices.Concat(p.notes, p.prediction.Notes, lostSubnetsNote(scope.Moved(before, after), before, after))
	return err
}

// compareWithBaseline returns an error if the move to weft has changed a path that was not announced.
func (p *Plan) compareWithBaseline(ctx context.Context) error {
	_, err := p.config.scope(p.options, p.rules).Compare(ctx, p.baseline)
	return err
}

// LostRoutes returns the commands that restore the host's routes after [Plan.Run], whether that has failed or not.
func (p *Plan) LostRoutes(ctx context.Context) []string {
	return p.config.scope(p.options, p.rules).LostRoutes(ctx, p.baseline)
}
