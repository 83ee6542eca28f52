package move

import (
	"context"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// A sidecar has --network container:OWNER. If its owner starts again, it stays in the old namespace, without a network.
// The same holds for a member with --ipc container:OWNER.

// cutOffSidecars returns the running sidecars whose owner is down, has started after them, or is one of them.
func (p *Plan) cutOffSidecars() (list []member) {
	for _, m := range p.toRestart() { // An owner comes before its sidecars.
		sidecar := p.lastSeen[m.ID]
		leftBehindBy := func(owner member) bool {
			o := p.lastSeen[owner.ID]
			hasLeft := !o.State.Running || o.State.StartedAt.After(sidecar.State.StartedAt) || slices.Contains(namesOf(list), owner.Name)
			return sidecar.SharesNamespaceOf(o) && hasLeft
		}
		if p.runs(m) && slices.ContainsFunc(p.toRestart(), leftBehindBy) {
			list = append(list, m)
		}
	}
	return list
}

// restartCutOffSidecars restarts those sidecars, and reports whether there were any. All members must run.
func (p *Plan) restartCutOffSidecars(ctx context.Context, runner steps.Runner) bool {
	names := namesOf(p.cutOffSidecars())
	if len(names) == 0 {
		return false
	}
	_ = runner.Run(ctx, p.options.Docker.Step(append([]string{"restart"}, names...)...)) // The next round sees a failure.
	return true
}
