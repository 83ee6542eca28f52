package overlay

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// Backend is the mode.Backend of -o mode=overlay: a bridge as in mode bridge,
// without an address, and a VXLAN device in it. The zero value is ready to use.
type Backend struct{ bridge mode.Bridge }

// Traits implements mode.Backend.
func (b Backend) Traits(n record.Network) mode.Traits {
	t := b.bridge.Traits(n)
	t.Spans, t.Gateway = true, t.Gateway && n.Options.Egress != "" // an empty Egress means that Validate has not applied the default yet
	return t
}

// Validate implements mode.Backend.
func (b Backend) Validate(n *record.Network) error {
	if n.Options.Egress == "" && !n.Internal {
		n.Options.Egress = record.EgressEngine
	}
	if err := b.bridge.Validate(n); err != nil {
		return err
	}
	return cmp.Or(checkPublish(*n), checkDNS(*n), checkPolicy(*n))
}

// Network implements mode.Backend. With egress=driver, every host is the gateway of its own containers, with the same
// address and MAC. So the neighbor cache of a container that moves stays valid.
func (b Backend) Network(n record.Network) datapath.State {
	s := b.bridge.Network(n)
	br := &s.Bridges[0]
	br.MAC, br.NoSnooping = datapath.HashMAC(fmt.Sprintf("gateway of VNI %d", n.VNI)), true
	if n.Options.Egress != record.EgressDriver {
		// The host routes nothing between the network and others, with or without an address there.
		closed := datapath.Element{Set: datapath.SetSwitched, Link: br.Name}
		switch {
		case n.Options.DNS: // the bridge keeps the gateway address, for the DNS server
			closed.Set = datapath.SetInternal
			s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetResolver, Link: br.Name})
		case n.Host.ID != "":
			s.Elements = slices.DeleteFunc(s.Elements, func(e datapath.Element) bool { return e == closed })
			br.Addrs, br.MAC, closed.Set = n.Host.Addrs, n.Host.MAC, datapath.SetInternal
		default:
			br.Addrs = nil
		}
		if !slices.Contains(s.Elements, closed) {
			s.Elements = append(s.Elements, closed)
		}
	}
	s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetTunnels, Port: n.Port})
	if n.Options.Encrypted != "" {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetEncrypted, Port: n.Port})
	}
	s.VXLANs = []datapath.VXLAN{{
		Name: Tunnel(br.Name), Master: br.Name, VNI: n.VNI, Port: n.Port, Local: n.Underlay, MTU: n.FirstMTU(),
		// A bridge delivers frames for a port's MAC address to the host. All hosts give the VXLAN port the same
		// address: with a unique address, containers of other hosts could use this host as their gateway.
		MAC: datapath.HashMAC(fmt.Sprintf("tunnel of VNI %d", n.VNI)),
	}}
	if switched(n) {
		s.FastPaths = []datapath.FastPath{{Tunnel: s.VXLANs[0].Name, Link: s.VXLANs[0].Name}}
	}
	if publishesOnAllHosts(n) {
		s.ReturnPaths = []datapath.ReturnPath{{Tunnel: s.VXLANs[0].Name, Bridge: br.Name, Gateway: br.MAC, Host: datapath.ReturnMAC(n.Underlay)}}
		if n.Underlay.Is4() {
			s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetHairpinAs, Link: br.Name, Net: record.IPv4.All(), To: n.Underlay})
		}
	}
	return s
}

// switched reports whether the host forwards all frames unchanged: it is no gateway, does not
// isolate containers from each other, and neither applies a policy to them nor records them.
func switched(n record.Network) bool {
	return n.Options.Egress != record.EgressDriver && n.Options.ICC && !n.Records()
}

// Endpoint implements mode.Backend.
func (b Backend) Endpoint(n record.Network, e record.Endpoint) datapath.State {
	s := b.bridge.Endpoint(n, e)
	v := s.Veths[0]
	if switched(n) && v.PeerMAC != (datapath.MAC{}) {
		vx := Tunnel(v.Master)
		s.FastPaths = []datapath.FastPath{{Tunnel: vx, Link: v.Name, Own: mode.SourceAddrs(n, e)}, {Tunnel: vx, Link: v.Name, MAC: v.PeerMAC}}
	}
	for _, a := range e.Addrs {
		if a.Addr().Is4() {
			s.ServicePorts = append(s.ServicePorts, datapath.ServicePort{Tunnel: Tunnel(v.Master), Link: v.Name, Addr: a.Addr()})
		}
	}
	return s
}

// Attach implements mode.Backend.
func (b Backend) Attach(n record.Network, e record.Endpoint) mode.Attachment {
	return b.bridge.Attach(n, e)
}

// remote returns the forwarding and neighbor entries for the other hosts of a network.
func (b Backend) remote(n record.Network, v cluster.View) datapath.State {
	net := b.Network(n)
	br, vx := net.Bridges[0].Name, net.VXLANs[0].Name
	var s datapath.State
	// weft's own MAC addresses get no forwarding entry, which would lead this host's containers to another host's
	// gateway.
	own := map[datapath.MAC]bool{net.Bridges[0].MAC: true, net.VXLANs[0].MAC: true}
	if here := net.VXLANs[0].Local; here.IsValid() {
		own[datapath.ReturnMAC(here)] = true
	}
	for _, vtep := range v.VTEPs {
		own[datapath.ReturnMAC(vtep)] = true
		s.Forwards = append(s.Forwards, datapath.Forward{Link: vx, VTEP: vtep})
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetMembers, Net: netip.PrefixFrom(vtep, vtep.BitLen()), Port: n.Port})
	}
	for mac, vtep := range v.Forwards {
		if own[mac] {
			continue
		}
		s.Forwards = append(s.Forwards, datapath.Forward{Link: vx, MAC: mac, VTEP: vtep})
		if switched(n) {
			s.FastPaths = append(s.FastPaths, datapath.FastPath{Tunnel: vx, Link: vx, MAC: mac})
		}
	}
	for a, mac := range v.Neighbors {
		s.Neighbors = append(s.Neighbors, datapath.Neighbor{Link: br, Addr: a, MAC: mac})
	}
	return s
}

// changed returns the entries of changed endpoints, and the keys of the entries of removed endpoints.
func (b Backend) changed(n record.Network, some cluster.Changes) (now, gone datapath.State) {
	is := cluster.View{Forwards: map[datapath.MAC]netip.Addr{}, Neighbors: map[netip.Addr]datapath.MAC{}}
	was := cluster.View{Forwards: map[datapath.MAC]netip.Addr{}, Neighbors: map[netip.Addr]datapath.MAC{}}
	for mac, vtep := range some.Forwards {
		if vtep.IsValid() {
			is.Forwards[mac] = vtep
		} else {
			was.Forwards[mac] = vtep
		}
	}
	for a, mac := range some.Neighbors {
		if mac != (datapath.MAC{}) {
			is.Neighbors[a] = mac
		} else {
			was.Neighbors[a] = mac
		}
	}
	return b.remote(n, is), b.remote(n, was)
}

// Tunnel returns the name of the VXLAN device of a bridge.
func Tunnel(bridge string) string { return "wfx" + strings.TrimPrefix(bridge, "wfb") }
