package upgradenotes

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy/matrix"
)

// findClosedHostAddresses names the networks whose policy closes a path between containers and a host at addresses that
// it did not cover before: those of `weft expose` on other hosts, and those that containers have from the LAN's router.
func findClosedHostAddresses(f Facts) (notes []string) {
	for _, shown := range f.Policies {
		n, found := f.network(shown.ID)
		cells, err := shown.Matrix()
		if !found || err != nil {
			continue
		}
		closesTo := slices.ContainsFunc(cells, func(c matrix.Cell) bool { return c.To == "host" && c.May != "all" })
		closesFrom := slices.ContainsFunc(cells, func(c matrix.Cell) bool { return c.From == "host" && c.May != "all" })
		exposedElsewhere := slices.ContainsFunc(shown.Members, func(m matrix.Member) bool { return m.IsHost && m.Host != "" })
		if closesTo && exposedElsewhere {
			notes = append(notes, fmt.Sprintf("%s: its rules for host now also apply to the addresses of `weft expose` on other hosts. "+
				"To keep a path there, allow it to host", subject(n)))
		}
		if (closesTo || closesFrom) && n.Options["bridge"] != "" && n.EnableIPv6 {
			notes = append(notes, fmt.Sprintf("%s: its rules for host now also apply to the IPv6 addresses that containers have "+
				"from the router. To keep a path between them and this host, allow it for host", subject(n)))
		}
	}
	return notes
}
