package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
)

// noteAsymmetricPath warns if a LAN container's probe came through the router, and the host replied past it. The probe
// counts as answered, but a stateful router drops the rest of the connection.
func (w *pathCheck) noteAsymmetricPath(a *Answer) {
	if !a.Reachable || a.Differs != "" || w.To.Kind != ThisHost || w.UDP || !w.onParent(w.From) {
		return
	}
	from, _ := w.From.endpoint()
	inside, parent, _ := w.hostLink(w.From)
	in, arrived := w.Host.Link(w.arrivedOn(false))
	out, _ := w.Host.Link(w.Back.Link)
	direct := in.Index == out.Index || in.Index == parent.Index || in.Peer == parent.Index && in.Kind == out.Kind // the last is a shim
	if !arrived || direct || out.Name != record.OwnLink(from.Network) {
		return
	}
	advice := "use this host's address on the card with its default route; or give it a free one of the subnet, which that LAN can reach too, " +
		"and use that: " +
		w.changeAdvice(from, "-o host_address=ADDRESS")
	if near, ok := addressInSubnet(inside, slices.Concat(parent.Addrs, out.Addrs), w.From.Addr); ok {
		advice = "use this host's address " + near.String()
	}
	a.Differs = fmt.Sprintf("the probe came through a router to %s, and this host replies directly, so weft cannot know whether that router "+
		"passes a whole connection; if they hang, %s", in.Name, advice)
}

// addressInSubnet returns the first of the candidates that shares a subnet of the link with the address own.
func addressInSubnet(link nettrace.Link, candidates []netip.Prefix, own netip.Addr) (netip.Addr, bool) {
	for _, subnet := range link.Addrs {
		for _, candidate := range candidates {
			if subnet.Contains(own) && subnet.Contains(candidate.Addr()) {
				return candidate.Addr(), true
			}
		}
	}
	return netip.Addr{}, false
}
