package unclaimed

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Network has the kernel objects that the records of one network and its endpoints name.
type Network struct {
	VNI     uint32
	State   datapath.State // the network's own objects, without those of its endpoints
	Subnets []netip.Prefix
	Addrs   []netip.Addr // the addresses of the network's endpoints
	Links   []string     // the links of the network's endpoints, and possible leftovers of an interrupted change
}

// names are the links and subnets by which objects are assigned to networks.
type names struct {
	links      map[string]bool
	tables     map[uint32]bool // the numbers of the routing tables
	subnets    []netip.Prefix
	unrecorded unrecorded
}

func named(links ...string) names {
	x := names{links: make(map[string]bool, len(links)), tables: map[uint32]bool{}}
	for _, l := range links {
		x.links[l] = true
	}
	return x
}

// add adds the links and routing tables of a State.
func (x names) add(s datapath.State) {
	for _, r := range s.Rules {
		if !r.Idle { // a rule marked Idle names a routing table that other networks share
			x.tables[r.Table] = true
		}
	}
	for _, b := range s.Bridges {
		x.links[b.Name] = true
	}
	for _, v := range s.VXLANs {
		x.links[v.Name] = true
	}
	for _, p := range s.Parents {
		x.links[p.Name] = true
	}
	for _, c := range s.Children {
		x.links[c.Name] = true
	}
	for _, v := range s.Veths {
		x.links[v.Name] = true
	}
}

// owns reports whether an object belongs to one of the links or subnets.
func (x names) owns(link string, addrs ...netip.Addr) bool {
	if x.links[link] {
		return true
	}
	return slices.ContainsFunc(addrs, func(a netip.Addr) bool {
		return a.IsValid() && slices.ContainsFunc(x.subnets, func(p netip.Prefix) bool { return p.Contains(a) })
	})
}

// part returns the objects of s that belong to x if want is true, and all other objects if want is false.
func (x names) part(s datapath.State, want bool) datapath.State {
	return datapath.State{
		Bridges:  filter(s.Bridges, func(b datapath.Bridge) bool { return x.links[b.Name] == want }),
		VXLANs:   filter(s.VXLANs, func(v datapath.VXLAN) bool { return (x.links[v.Name] || x.links[v.Master] && want) == want }),
		Parents:  filter(s.Parents, func(p datapath.Parent) bool { return x.links[p.Name] == want }),
		Children: filter(s.Children, func(c datapath.Child) bool { return (x.links[c.Name] || x.links[c.Parent] && want) == want }),
		Veths:    filter(s.Veths, func(v datapath.Veth) bool { return (x.links[v.Name] || x.links[v.Master] && want) == want }),
		Routes:   filter(s.Routes, func(r datapath.Route) bool { return (x.links[r.Link] && !x.unrecorded.have(r.To)) == want }),
		Forwards: filter(s.Forwards, func(f datapath.Forward) bool { return x.links[f.Link] == want }),
		Neighbors: filter(s.Neighbors, func(n datapath.Neighbor) bool {
			nextHop := slices.ContainsFunc(s.TableRoutes, func(r datapath.TableRoute) bool { return r.Via == n.Addr })
			return (x.links[n.Link] && (!nextHop || !x.unrecorded.have(n.Addr))) == want
		}),
		Rules: filter(s.Rules, func(r datapath.Rule) bool { return (x.links[r.Link] && !x.unrecorded.have(r.From)) == want }),
		TableRoutes: filter(s.TableRoutes, func(r datapath.TableRoute) bool {
			unrecorded := x.unrecorded.have(r.Via) || toContainer(r) && x.unrecorded.have(r.To.Addr())
			return ((x.tables[r.Table] || x.links[r.Link]) && !unrecorded) == want
		}),
		FastPaths: filter(s.FastPaths, func(c datapath.FastPath) bool {
			return ((x.links[c.Tunnel] || x.links[c.Link]) && !x.unrecorded.links[c.Link]) == want
		}),
		ServicePorts: filter(s.ServicePorts, func(p datapath.ServicePort) bool {
			return ((x.links[p.Tunnel] || x.links[p.Link]) && !x.unrecorded.links[p.Link]) == want
		}),
		ServiceEntries: filter(s.ServiceEntries, func(e datapath.ServiceEntry) bool { return x.links[e.Tunnel] == want }),
		ReturnPaths:    filter(s.ReturnPaths, func(r datapath.ReturnPath) bool { return x.links[r.Tunnel] == want }),
		Shapers:        filter(s.Shapers, func(p datapath.Shaper) bool { return x.links[p.Link] == want }),
		Markers:        filter(s.Markers, func(m datapath.Marker) bool { return x.links[m.Link] == want }),
		OVSPorts:       filter(s.OVSPorts, func(p datapath.OVSPort) bool { return x.links[p.Name] == want }),
		Elements: filter(s.Elements, func(e datapath.Element) bool {
			if slices.Contains(portSets, e.Set) {
				return (x.links[e.Link] && !x.unrecorded.links[e.Link]) == want
			}
			return ((x.owns(e.Link, e.To) || x.owns(e.Out, e.Net.Addr())) && !x.unrecorded.own(e)) == want
		}),
		Sockets: filter(s.Sockets, func(k datapath.Socket) bool {
			return (x.owns("", k.To.Addr()) && !x.unrecorded.have(k.To.Addr())) == want
		}),
		Hook: s.Hook && !want,
	}
}

// toContainer reports whether a route leads to one container of a routed network.
func toContainer(r datapath.TableRoute) bool {
	return r.To.IsSingleIP() && r.Link != "" && !r.Via.IsValid()
}

// portSets are the sets whose elements belong to a link, whatever the address.
var portSets = []datapath.Set{
	datapath.SetPorts, datapath.SetSenders, datapath.SetSources, datapath.SetSourceNets, datapath.SetBindings, datapath.SetFrameRemote,
	datapath.SetRoutedMember, datapath.SetMemberAlias,
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !keep(x) })
}

// Split splits unwanted objects into those that no record names, and the rest, which may be removed. If the records
// name every link, no object is unclaimed: all are leftovers of an interrupted change.
func Split(stray datapath.State, records []Network) (unclaimed, rest datapath.State) {
	x := named()
	for _, n := range records {
		x.add(n.State)
		for _, l := range n.Links {
			x.links[l] = true
		}
		x.subnets = append(x.subnets, n.Subnets...)
	}
	unclaimed = x.part(stray, false)
	if unclaimed.Links() == 0 {
		return datapath.State{}, stray
	}
	x.unrecorded = findUnrecorded(records, unclaimed)
	if len(x.unrecorded.links) > 0 {
		unclaimed = x.part(stray, false)
	}
	if len(unclaimed.Veths)+len(unclaimed.Children) == 0 {
		// Published ports are removed if no container without a record is left for them to lead to.
		unclaimed.Sockets = nil
		unclaimed.Elements = slices.DeleteFunc(unclaimed.Elements, func(e datapath.Element) bool {
			return e.Set == datapath.SetPublished || e.Set == datapath.SetProxied
		})
	}
	unclaimed.OVSPorts = filter(unclaimed.OVSPorts, func(p datapath.OVSPort) bool { _, ok := unclaimed.Veth(p.Name); return ok })
	// Keep routes to containers only on bridges that still have a container without a record.
	unclaimed.TableRoutes = slices.DeleteFunc(unclaimed.TableRoutes, func(r datapath.TableRoute) bool {
		return toContainer(r) && !slices.ContainsFunc(unclaimed.Veths, func(v datapath.Veth) bool { return v.Master == r.Link })
	})
	rest = stray.Without(unclaimed)
	rest.Elements = stray.Minus(unclaimed).Elements // Minus also compares values, so an element with the same key but another value stays in rest
	return unclaimed, rest
}

// Of returns the unclaimed objects that belong to the links, or nothing if none of the links
// exists.
func Of(unclaimed datapath.State, links ...string) datapath.State {
	x := named(links...)
	mine := x.part(unclaimed, true)
	if mine.Links() == 0 {
		return datapath.State{}
	}
	x.add(mine)
	for _, b := range mine.Bridges {
		for _, a := range b.Addrs {
			x.subnets = append(x.subnets, a.Masked())
		}
	}
	for _, e := range unclaimed.Elements {
		// The addresses of these links do not tell their containers' subnets.
		if (e.Set == datapath.SetAttached || e.Set == datapath.SetRoutedNets) && x.links[e.Link] {
			x.subnets = append(x.subnets, e.Net)
		}
		// Published ports name only the address to which they lead, and anti-spoofing knows that of each link.
		if e.Set == datapath.SetBindings && x.links[e.Link] {
			x.subnets = append(x.subnets, e.Net)
		}
	}
	return x.part(unclaimed, true)
}

// Unheld returns the missing sockets for published ports of containers without records. Sockets are missing after a
// start, or if another program was using the port.
func Unheld(unclaimed datapath.State) (list []datapath.Socket) {
	ports := filter(unclaimed.Elements, func(e datapath.Element) bool { return e.Set == datapath.SetPublished })
	for _, p := range filter(unclaimed.Elements, func(e datapath.Element) bool { return e.Set == datapath.SetProxied }) {
		// A proxied IPv6 port has the same destination as the IPv4 port with the same number.
		if i := slices.IndexFunc(ports, func(e datapath.Element) bool {
			return e.Proto == p.Proto && e.Port == p.Port && e.More == p.More && e.Net.Addr().Is4()
		}); i >= 0 {
			p.To, p.ToPort = ports[i].To, ports[i].ToPort
			ports = append(ports, p)
		}
	}
	for _, e := range ports {
		port := e.ToPort
		if e.More > 0 || port == 0 {
			port = e.Port
		}
		list = append(list, datapath.Socket{Proto: e.Proto, Host: netip.AddrPortFrom(e.Net.Addr(), e.Port), To: netip.AddrPortFrom(e.To, port), More: e.More})
	}
	return datapath.State{Sockets: list}.Without(unclaimed).Sockets
}

// unrecorded describes the containers without records on networks that have records, as happens when the state is an
// older copy. The containers' links show that they exist, but not their addresses. Any address in the networks' subnets
// that no record names may be theirs.
type unrecorded struct {
	links map[string]bool // the containers' sub-interfaces and host ends of veth pairs
	nets  []Network
}

// findUnrecorded finds the containers without records among the unclaimed objects.
func findUnrecorded(records []Network, unclaimed datapath.State) unrecorded {
	s := unrecorded{links: map[string]bool{}}
	for _, n := range records {
		before, own := len(s.links), named()
		own.add(n.State)
		for _, v := range unclaimed.Veths {
			if own.links[v.Master] {
				s.links[v.Name] = true
			}
		}
		for _, c := range unclaimed.Children {
			if own.links[c.Parent] {
				s.links[c.Name] = true
			}
		}
		if len(s.links) > before {
			s.nets = append(s.nets, n)
		}
	}
	return s
}

// have reports whether an address may belong to a container without a record.
func (s unrecorded) have(a netip.Addr) bool {
	return a.IsValid() && slices.ContainsFunc(s.nets, func(n Network) bool {
		return !slices.Contains(n.Addrs, a) && slices.ContainsFunc(n.Subnets, func(p netip.Prefix) bool { return p.Contains(a) })
	})
}

// own reports whether an element may belong to a container without a record.
func (s unrecorded) own(e datapath.Element) bool {
	if e.To.IsValid() {
		return s.have(e.To)
	}
	return e.Net.IsValid() && e.Net.IsSingleIP() && s.have(e.Net.Addr())
}

// Shared returns the networks that have records and also containers without records.
func Shared(records []Network, unclaimed datapath.State) []Network {
	return findUnrecorded(records, unclaimed).nets
}
