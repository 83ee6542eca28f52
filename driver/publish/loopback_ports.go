package publish

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// A port with a loopback address is meant for the host alone. Gateway mode routed has no host ports, and a port at the
// container's own address is open to the whole site. So a loopback port stays closed in that mode.

// ClosedLoopback returns the reason for each port that stays closed because it has a loopback address, and the gateway
// mode is routed.
func (m Map) ClosedLoopback(n record.Network, e record.Endpoint) (reasons []error) {
	for _, b := range m.Bindings {
		if err := checkLoopback(n, e, b); err != nil {
			reasons = append(reasons, err)
		}
	}
	return reasons
}

// checkLoopback returns an error if a binding has a loopback address, and leads to an address with gateway mode routed.
func checkLoopback(n record.Network, e record.Endpoint, b plugin.PortBinding) error {
	at := hostAddress(n, b)
	if !at.IsLoopback() {
		return nil
	}
	family := record.FamilyOf(at)
	if !e.Addr(family).IsValid() { // [::1] leads to the IPv4 address of a container without IPv6
		family = record.IPv4
	}
	if !e.Addr(family).IsValid() || n.Options.Gateway(family) != record.GatewayRouted {
		return nil
	}
	port := record.Mapping{Proto: datapath.Proto(b.Proto), HostIP: at, HostPort: b.HostPort, HostEnd: b.HostPortEnd, Port: b.Port, More: b.More}
	return fmt.Errorf("publish %s: opens nothing, because gateway mode routed has no host ports; on this host, use %s; "+
		"to open that to other machines, publish it on %s", port, netip.AddrPortFrom(e.Addr(family), b.Port), family.Unspecified())
}

// hostAddress returns the host address of a binding, or else the network's default. It is zero if neither has one.
func hostAddress(n record.Network, b plugin.PortBinding) netip.Addr {
	if b.HostIP.IsValid() {
		return b.HostIP
	}
	return n.Options.HostBinding
}

// ReachesBeyondHost reports whether the map has a port that is not for the host alone.
func (m Map) ReachesBeyondHost(n record.Network) bool {
	return slices.ContainsFunc(m.Bindings, func(b plugin.PortBinding) bool { return !hostAddress(n, b).IsLoopback() })
}

// AnyBeyondHost reports the same for mappings of `weft publish`.
func AnyBeyondHost(n record.Network, list []record.Mapping) bool {
	return slices.ContainsFunc(list, func(m record.Mapping) bool { return !cmp.Or(m.HostIP, n.Options.HostBinding).IsLoopback() })
}
