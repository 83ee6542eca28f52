package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// checkPrivateOnly checks that a container behind an egress gateway may send the packet through a further network.
func (w *pathCheck) checkPrivateOnly() {
	from, _ := w.From.endpoint()
	if !slices.ContainsFunc(w.Endpoints, func(e status.Endpoint) bool { return e.ID == from.ID && e.PrivateOnly }) {
		return
	}
	n, _ := w.network(from.Network)
	toHost := w.To.Kind == ThisHost
	if !toHost && slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(w.To.Addr) }) {
		return
	}
	isPrivate := slices.ContainsFunc(datapath.PrivateNets, func(p netip.Prefix) bool { return p.Contains(w.To.Addr) })
	closed := func(what, do string) {
		why := fmt.Sprintf("%s is behind an egress gateway, so it reaches no %s through network %s", w.From.Name, what, from.NetworkName)
		w.block("host", cause{NoEgressGateway, from.NetworkName, why, "that is by design; " + do})
	}
	switch {
	case w.Port == stubresolver.Port:
		closed("DNS server", "give it a public one with --dns")
	case !isPrivate && !toHost:
		closed("public address", "use an IP family that the gateway's network has")
	}
}
