package matrix

import (
	"fmt"
	"slices"
)

// acrossOverlappingNetworks reports whether the ends of a query are on two networks whose subnets overlap.
// It returns an error if an end could be on either.
func acrossOverlappingNetworks(sides []side, q Question) (across bool, err error) {
	for i, a := range sides {
		for _, b := range sides[:i] {
			if !slices.Contains(a.network.Twins, b.network.ID) {
				continue
			}
			if a.from.Member != b.from.Member {
				across = true
				continue
			}
			word := q.To
			if a.from.Member {
				word = q.From
			}
			return false, fmt.Errorf("%s: is on both networks %s and %s, whose subnets overlap; use a container's name from `docker ps`",
				word, b.network.Title(), a.network.Title())
		}
	}
	return across, nil
}
