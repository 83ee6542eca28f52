package connections

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// Local is a container of this host. Its name may be unknown.
type Local struct {
	record.Endpoint
	Name string
}

// Directory says who has the addresses of a network at one moment. Addresses are reused, so an attempt must be resolved
// soon after it was recorded.
type Directory struct {
	network record.Network
	local   []Local
	byAddr  map[netip.Addr]End
	byPort  map[string]End
}

// NewDirectory returns the Directory of a network with the containers of this host and of the others.
func NewDirectory(n record.Network, local []Local, remote []matrix.Member) Directory {
	d := Directory{network: n, local: local, byAddr: map[netip.Addr]End{}, byPort: map[string]End{}}
	for _, m := range remote {
		end := End{Kind: Container, Groups: m.Groups, Host: m.Host}
		if m.IsHost {
			end.Kind = Host
		}
		if len(m.Names) > 0 {
			end.Name = m.Names[0]
		}
		for _, a := range m.Addrs {
			d.byAddr[a] = end.at(a)
		}
	}
	for _, c := range local {
		end := End{Kind: Container, Name: c.Name, Endpoint: c.ID, Groups: c.Groups}
		for _, a := range slices.Backward(c.Addrs) { // The port stands for the first address.
			end = end.at(a.Addr())
			d.byAddr[a.Addr()] = end
		}
		d.byPort[record.HostEnd(c.ID)] = end
	}
	return d
}

func (e End) at(a netip.Addr) End {
	e.Address = a
	return e
}

// Resolver turns the attempts of one read into the connections of one network.
type Resolver struct {
	// Now is the network's Directory, and Before that of the read before. It knows the containers that have just gone.
	Now, Before Directory
	// Bridge is the network's bridge, and HostAddrs has the host's addresses by interface.
	Bridge    string
	HostAddrs map[string][]netip.Prefix
	// Others has the containers of the host's other networks.
	Others map[netip.Addr]Local
}

// Connection returns an attempt as a connection of the network, without a count or a verdict. It returns false if the
// attempt belongs to another network, or is not listed.
func (r Resolver) Connection(a datapath.Attempt) (Connection, bool) {
	c := Connection{From: r.end(a.From), To: r.end(a.To), Protocol: Protocol(a.Proto), Port: a.Port}
	if a.Proto == policy.ICMPv6 {
		c.Protocol = Protocol(policy.ICMP)
	}
	if c.From.Kind == Gateway {
		c.From.Kind = Host
	}
	if r.isBroadcast(a.To) || r.isEgressProxy(c) {
		return c, false
	}
	if a.Link == "" {
		return c, !mode.Switched(r.Now.network) && (c.From.isLocal() || c.To.isLocal())
	}
	owner, ok := r.ownerOf(a.Link)
	switch {
	case !ok:
		return c, false
	case c.To.Endpoint != owner.Endpoint:
		c.From = owner.at(a.From)
	case c.From.isLocal() && c.From.Endpoint != owner.Endpoint: // A local container's frame would have its own port.
		c.From = End{Kind: Outside, Address: a.From}
	}
	return c, true
}

// Limited returns the client or the server that has exceeded its rate, if it concerns the network. A client of routed
// packets that is no container may have sent to any network.
func (r Resolver) Limited(a datapath.Attempt) (End, bool) {
	owner, hasPort := r.ownerOf(a.Link)
	switch {
	case a.Link != "" && a.Kind == datapath.AttemptClientLimited:
		return r.end(a.From), hasPort
	case a.Link != "":
		return owner, hasPort
	case mode.Switched(r.Now.network):
		return End{}, false
	case a.Kind == datapath.AttemptServerLimited:
		server := r.end(a.To)
		return server, server.isLocal()
	}
	return r.end(a.From), true
}

func (e End) isLocal() bool { return e.Kind == Container && e.Endpoint != "" }

func (r Resolver) ownerOf(port string) (End, bool) {
	if end, ok := r.Now.byPort[port]; ok {
		return end, true
	}
	end, ok := r.Before.byPort[port]
	return end, ok
}

// end returns who has an address.
func (r Resolver) end(a netip.Addr) End {
	for _, d := range []Directory{r.Now, r.Before} {
		if end, ok := d.byAddr[a]; ok {
			return end
		}
	}
	if a.IsLoopback() {
		return End{Kind: Host, Address: a}
	}
	isThis := func(own netip.Prefix) bool { return own.Addr() == a }
	if slices.ContainsFunc(r.HostAddrs[r.Bridge], isThis) {
		return End{Kind: Gateway, Address: a}
	}
	n := r.Now.network
	_, inSubnet := n.Subnet(a)
	for _, addrs := range r.HostAddrs {
		if slices.ContainsFunc(addrs, isThis) && (!inSubnet || !mode.Switched(n)) { // A tenant may reuse the host's addresses.
			return End{Kind: Host, Address: a}
		}
	}
	for _, c := range slices.Concat(r.Now.local, r.Before.local) {
		if mode.HasFurtherAddress(c.Endpoint, a) {
			return End{Kind: Container, Address: a, Name: c.Name, Endpoint: c.ID, Groups: c.Groups}
		}
	}
	// On a LAN and on a routed network, policies take the subnet's other addresses for outside ones.
	if inSubnet && n.Options.Bridge == "" && n.Mode != record.ModeRouted {
		return End{Kind: Unknown, Address: a}
	}
	other := r.Others[a]
	return End{Kind: Outside, Address: a, Name: other.Name, Endpoint: other.ID}
}

func (r Resolver) isBroadcast(a netip.Addr) bool {
	if s, ok := r.Now.network.Subnet(a); ok && a.Is4() && s.Pool.Bits() < 31 && a == netipx.PrefixLastIP(s.Pool) {
		return true
	}
	return a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

// isEgressProxy reports whether egress_allow has redirected a connection to the plugin, which hides its destination.
func (r Resolver) isEgressProxy(c Connection) bool {
	toProxy := c.Port == datapath.NamesPort || c.Port == datapath.ForwarderPort
	return len(r.Now.network.Options.EgressAllow) > 0 && c.To.Kind == Gateway && toProxy
}
