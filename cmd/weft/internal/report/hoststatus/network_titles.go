package hoststatus

import (
	"cmp"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// NetworkTitles returns what people call each network, by ID. That is its name in docker, which is keyed by ID too.
// Without one, it is the mode and the subnet, and the short ID if another network has the same.
func NetworkTitles(networks []status.Network, docker map[string]string) map[string]string {
	uses := map[string]int{}
	for _, n := range networks {
		uses[modeAndSubnet(n)]++
	}
	titles := make(map[string]string, len(networks))
	for _, n := range networks {
		description := modeAndSubnet(n)
		if uses[description] > 1 {
			description += " (" + terminal.Short(n.ID) + ")"
		}
		titles[n.ID] = cmp.Or(docker[n.ID], n.Name, description)
	}
	return titles
}

func modeAndSubnet(n status.Network) string {
	if len(n.Subnets) == 0 {
		return n.Mode + " on " + n.Link
	}
	return n.Mode + " " + PoolName(n.Subnets[0].Pool.String(), n.Tenant())
}
