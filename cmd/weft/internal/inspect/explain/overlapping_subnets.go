package explain

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// shadows reports whether an endpoint is on another network than side s, but has an address in one of the side's
// subnets. For s, that address means another container.
func (f *Facts) shadows(s Side, e engine.Endpoint) bool {
	other, known := f.network(e.Network)
	return known && slices.ContainsFunc(s.Endpoints, func(own engine.Endpoint) bool {
		n, _ := f.network(own.Network)
		if n.Tenant() == other.Tenant() && (n.Link == other.Link || mayShareLAN(n) && mayShareLAN(other)) {
			return false
		}
		return slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(e.IPv4) || s.Pool.Contains(e.IPv6) })
	})
}

// mayShareLAN reports whether a network may be on one LAN with another that has its subnet but not its link.
func mayShareLAN(n status.Network) bool { return n.Egress == record.EgressDriver }

// seenFrom returns the engine's containers without the endpoints that a side's own subnets shadow.
func (f *Facts) seenFrom(s Side, e *engine.Engine) *engine.Engine {
	seen := &engine.Engine{Containers: slices.Clone(e.Containers)}
	for i, c := range seen.Containers {
		seen.Containers[i].Endpoints = slices.DeleteFunc(slices.Clone(c.Endpoints), func(e engine.Endpoint) bool { return f.shadows(s, e) })
	}
	return seen
}

// receiverShadowed reports whether a probe to the receiver's address would go to the sender's own network.
func (f *Facts) receiverShadowed() bool {
	e, ok := f.To.endpoint()
	return ok && f.shadows(f.From, e)
}

// checkOverlap catches containers of separate networks with one subnet.
func (w *pathCheck) checkOverlap() {
	if !w.receiverShadowed() {
		return
	}
	e, _ := w.To.endpoint()
	w.block(w.From.Name, cause{NetworksApart, e.NetworkName,
		fmt.Sprintf("%s is on network %s, and for %s, %s is an address of its own network", w.To.Name, e.NetworkName, w.From.Name, w.To.Addr),
		w.joinAdvice() + "; or " + publishAdvice})
}

// ofOtherTenant reports whether a link of the host is the bridge, or a port, of a network on which the receiver's address
// means another container. That is a network without the sender, if it has a tenant or the sender's own has the address.
func (f *Facts) ofOtherTenant(index int) bool {
	link, _ := f.Host.Link(index)
	if bridge, ok := f.Host.Link(link.Master); ok {
		link = bridge
	}
	onLink := slices.ContainsFunc(f.From.Endpoints, func(e engine.Endpoint) bool {
		n, _ := f.network(e.Network)
		return slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(f.To.Addr) })
	})
	return slices.ContainsFunc(f.Networks, func(n status.Network) bool {
		hasSender := slices.ContainsFunc(f.From.Endpoints, func(e engine.Endpoint) bool { return e.Network == n.ID })
		return (n.Tenant() != "" || onLink) && n.Link == link.Name && !hasSender
	})
}
