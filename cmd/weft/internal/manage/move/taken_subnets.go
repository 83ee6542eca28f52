package move

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// checkSubnetsFree refuses to resume the move of a bridge whose subnet Docker has given to a new network meanwhile.
func (p *Plan) checkSubnetsFree(ctx context.Context) error {
	if !p.resumed || len(p.move.Networks) == 0 {
		return nil
	}
	present, err := compare.ListNetworks(ctx, p.options.Docker)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(present)) {
		other := present[name]
		if slices.Contains(p.move.networkNames(), name) || other.ID == p.move.Baseline.Networks[name].ID {
			continue
		}
		for _, r := range p.move.Networks {
			needed := r.side(!p.reverses()).compared()
			for _, subnet := range needed.Subnets() {
				if !onLAN(needed) && slices.ContainsFunc(other.Subnets(), subnet.Overlaps) {
					return fmt.Errorf("network %s has taken the subnet %s of %s, whose move is unfinished; "+
						"remove %[1]s, repeat this command, and then create %[1]s again", name, subnet, r.name())
				}
			}
		}
	}
	return nil
}
