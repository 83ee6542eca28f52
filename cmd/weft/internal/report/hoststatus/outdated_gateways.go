package hoststatus

import (
	"cmp"
	"sync"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// outdatedGateways returns a finding for each container whose next start would give it another gateway.
func (d Host) outdatedGateways() (list []health.Finding) {
	subnets := map[string][]status.Subnet{}
	for _, n := range d.Networks {
		subnets[n.ID] = n.Subnets
	}
	holders := sync.OnceValue(d.Holders)
	for _, e := range d.Endpoints {
		for _, s := range subnets[e.Network] {
			if s.Pool.Contains(e.Router) && s.Gateway != e.Router.String() {
				f := health.GatewayOutdated.Of("", "it has %s, and the router is %s", e.Router, s.Gateway)
				list = append(list, aboutEndpoint(f, e, holders()))
			}
		}
	}
	return list
}

// aboutEndpoint makes an endpoint the subject of a finding, by its container's name if that is known.
func aboutEndpoint(f health.Finding, e status.Endpoint, holders *Holders) health.Finding {
	name := container(e, holders)
	f.Subject = cmp.Or(name, "endpoint "+terminal.Short(e.ID))
	return f.About(e.ID).ForContainer(name)
}
