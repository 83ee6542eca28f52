package project

import (
	"context"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// NeedsConsent reports whether the move to weft may change a path, so that a person has to agree. The way back is never
// refused. Only an opening counts after a killed command, because the project may be down.
func (p *Plan) NeedsConsent() bool {
	return !p.options.Undo && compare.AnyNeedsConsent(p.notes, p.earlier != nil)
}

// predictChanges records the project's present state, and names what will differ from it.
func (p *Plan) predictChanges(ctx context.Context) error {
	if p.earlier != nil && p.earlier.Baseline.Networks == nil {
		p.notef("Warning: the unfinished run did not record what was closed. Check the project's ports and your firewall rules afterwards.")
	}
	if p.earlier != nil {
		p.baseline = p.earlier.Baseline
	}
	before, after := p.networksBefore(), p.networksAfter(p.added)
	scope := p.scope()
	notes, err := scope.Predict(ctx, &p.baseline, p.attached(), before, after)
	p.notes = slices.Concat(p.notes, notes, lostSubnetsNote(scope.Moved(before, after), before, after))
	return err
}
