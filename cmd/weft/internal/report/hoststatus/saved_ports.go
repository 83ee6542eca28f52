package hoststatus

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// savedPortsLines returns a status line for each container that has saved ports of `weft publish` from a removed
// network.
func (d Host) savedPortsLines() (lines [][]string) {
	for _, k := range d.RemovedNetworkPorts {
		subnets := list(each(k.Subnets, netip.Prefix.String))
		line := fmt.Sprintf("removed network %s: remembers %s for %s until %s",
			subnets, strings.Join(k.Ports, ", "), k.Container, k.Expires.UTC().Format(time.DateOnly))
		if k.LostPolicy != "" {
			line += "; closed until its policy of `weft policy set` is back, or you repeat `weft publish`"
		}
		lines = append(lines, []string{line})
	}
	return lines
}
