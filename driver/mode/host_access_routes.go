package mode

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// directReplyElements returns the nftables set elements for the host's addresses to which the endpoint replies
// directly.
func directReplyElements(n record.Network, e record.Endpoint, a netip.Addr) []datapath.Element {
	var list []datapath.Element
	for _, h := range slices.Concat(e.Host, n.Options.HostAddrs) {
		if h.Is4() == a.Is4() {
			list = append(list, datapath.Element{Set: datapath.SetNear, Net: hostPrefix(h), To: a})
		}
	}
	return list
}

// lanSourceElements returns the element that gives containers on bridges the host's address in the subnet of the
// endpoint's address a, if the host has one.
func (b Parent) lanSourceElements(n record.Network, e record.Endpoint, a netip.Prefix) []datapath.Element {
	// An ipvlan's replies to the parent's addresses arrive on the parent, where firewalld checks IPv6 reverse paths.
	if layer3(n.Options) || b.Kind == record.ModeIPvlan && a.Addr().Is6() {
		return nil
	}
	for _, h := range slices.Concat(n.Options.HostAddrs, e.Host) {
		if a.Contains(h) {
			return []datapath.Element{{Set: datapath.SetLANSource, Link: record.OwnLink(n.ID), Net: hostPrefix(a.Addr()), To: h}}
		}
	}
	return nil
}

// shimReplyElements returns the element that admits the replies from an endpoint's address on the host's other macvlans.
func (b Parent) shimReplyElements(a netip.Addr) []datapath.Element {
	if b.Kind != record.ModeMacvlan || !a.Is4() {
		return nil
	}
	return []datapath.Element{{Set: datapath.SetLANEndpoints, Net: hostPrefix(a)}}
}

// routesToHost returns a container's routes to the host, for one IP family.
func routesToHost(n record.Network, e record.Endpoint, f record.Family) []record.Route {
	hop := n.Hop(f)
	list := []record.Route{{Destination: hostPrefix(hop)}}
	if layer3(n.Options) {
		return list // in ipvlan's layer 3 modes, the parent's namespace routes the host's other addresses
	}
	for _, a := range e.Host {
		if f.Of(a) {
			list = append(list, record.Route{Destination: hostPrefix(a), NextHop: hop})
		}
	}
	return list
}
