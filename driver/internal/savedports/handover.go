package savedports

import (
	"context"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// HandOver gives a network the saved ports of the removed networks that it replaces. The grants keep the
// limits of those networks, so a port stays closed if the successor admits further clients. It may be repeated.
func (t *Table) HandOver(ctx context.Context, predecessors []string, successor string) error {
	return t.update(ctx, func(s *state) {
		for _, g := range s.allGrants() {
			for i, o := range g.Origins {
				if o.Removed != nil && slices.Contains(predecessors, o.Network) {
					g.Origins[i].Network = successor
				}
			}
		}
		for key, k := range s.removed {
			if !slices.Contains(predecessors, networkOfKey(key)) {
				continue
			}
			for _, m := range k.Ports {
				s.saveMapping(successor, k.Name, m)
			}
			delete(s.removed, key)
		}
	})
}

// IsSaved reports whether a mapping of an endpoint is saved for the next start of its container.
func (t *Table) IsSaved(endpoint string, m record.Mapping) bool {
	name, _ := t.state.Load().grantOf(endpoint, m)
	return slices.Contains(t.Ports(name), m)
}
