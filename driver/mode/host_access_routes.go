package mode

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// near returns the elements for the host's addresses that the endpoint replies to directly.
func near(n record.Network, e record.Endpoint, a netip.Addr) []datapath.Element {
	var list []datapath.Element
	for _, h := range slices.Concat(e.Host, n.Options.HostAddrs) {
		if h.Is4() == a.Is4() {
			list = append(list, datapath.Element{Set: datapath.SetNear, Net: single(h), To: a})
		}
	}
	return list
}

// routesToHost returns the routes to the host.
func routesToHost(n record.Network, e record.Endpoint, f record.Family) []record.Route {
	hop := n.Hop(f)
	list := []record.Route{{Destination: single(hop)}}
	if layer3(n.Options) {
		return list // the parent's namespace routes the other addresses
	}
	for _, a := range e.Host {
		if f.Of(a) {
			list = append(list, record.Route{Destination: single(a), NextHop: hop})
		}
	}
	return list
}
