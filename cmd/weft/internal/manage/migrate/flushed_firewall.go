package migrate

import (
	"context"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// checkDockersChains refuses an --undo for which Docker cannot create the bridges. A move to weft needs them only for
// a rollback, and gets a warning.
func (p *Plan) checkDockersChains(ctx context.Context) error {
	if !slices.ContainsFunc(p.moving, p.returnsToBridge) {
		return nil
	}
	info, err := p.options.Docker.Info(ctx)
	if err != nil {
		return err
	}
	scope := p.config.scope(p.options, p.rules)
	if !p.options.Undo && scope.LacksDockersChains(info) {
		p.notef("Warning: %s. If the move fails, or if you apply a change of ports with up, the containers stay down until you restart Docker. "+
			"So to change a port first, restart Docker, apply the change, and run your script again.", compare.ChainsAreMissing)
	}
	return scope.CheckWayBack(info)
}
