package connections

import (
	"cmp"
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
	Name       string
	OtherAddrs []netip.Addr // OtherAddrs has the container's addresses on its other networks.
	PortRules  policy.PortRules
}

// at returns the container as an End with one of its addresses.
func (c *Local) at(a netip.Addr) End {
	return End{Kind: Container, Address: a, Name: c.Name, Endpoint: c.ID, Groups: c.Groups}
}

// publishes reports whether a published port leads to the destination of an attempt.
func (c *Local) publishes(a datapath.Attempt) bool {
	return slices.ContainsFunc(c.Ports, func(p record.PublishedPort) bool {
		first := p.Container.Port()
		return p.Proto == a.Proto && p.Container.Addr() == a.To && first <= a.Port && a.Port-first <= p.More
	})
}

// Directory says who has the addresses of a network at one moment. Addresses are reused, so an attempt must be resolved
// soon after it was recorded.
type Directory struct {
	network record.Network
	local   []Local
	byAddr  map[netip.Addr]End
	// byPort has the containers of this host by their bridge ports, and byOtherAddr by their OtherAddrs.
	byPort      map[string]*Local
	byOtherAddr map[netip.Addr]*Local
}

// NewDirectory returns the Directory of a network with the containers of this host and of the others.
func NewDirectory(n record.Network, local []Local, remote []matrix.Member) Directory {
	d := Directory{network: n, local: local, byAddr: map[netip.Addr]End{}, byPort: map[string]*Local{}, byOtherAddr: map[netip.Addr]*Local{}}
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
		d.byPort[record.HostEnd(c.ID)] = &c
		for _, a := range c.Addrs {
			d.byAddr[a.Addr()] = c.at(a.Addr())
		}
		for _, a := range c.OtherAddrs {
			d.byOtherAddr[a] = &c
		}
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
	// Others has the containers of the host's other networks by address, and Bridges their bridges by bridge port.
	Others  map[netip.Addr]Local
	Bridges map[string]string
	// Probes has the paths that commands are probing.
	Probes []Probe
	// Entries has all that the firewall holds, also what has not changed since the last read.
	Entries map[datapath.Attempt]datapath.AttemptCount
}

// hadHandshake reports whether the firewall has seen a TCP handshake on an attempt's path. It notes that only once in
// [datapath.RecordTimeout], so the note can be older than a network, a container or a list.
func (r Resolver) hadHandshake(a datapath.Attempt) bool {
	a.Kind = datapath.AttemptOpen
	_, found := r.Entries[a]
	return found && a.Proto == datapath.TCP
}

// Connection returns an attempt as a connection of the network, without a count or a verdict. It returns false if the
// attempt belongs to another network, or is not listed.
func (r Resolver) Connection(a datapath.Attempt) (Connection, bool) {
	if server, named := r.serverOfNamedPort(a); named {
		return Connection{From: r.end(a.From), To: server, Protocol: Protocol(a.Proto), Port: a.Port}, true
	}
	if !r.mayConcern(a) {
		return Connection{}, false
	}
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
		return c, true
	}
	owner := r.ownerOf(a.Link)
	if owner == nil { // The client is in another network on the same bridge, and a frame is recorded only for its sender.
		return c, c.To.isLocal()
	}
	return r.ofFrame(c, owner)
}

// portRulesFor returns the rules of an attempt by an outside client, if the policy of another of the server's networks
// names the port.
func (r Resolver) portRulesFor(from, to netip.Addr, proto datapath.Proto, port uint16) (policy.PortRules, bool) {
	server := r.Others[to]
	if !server.PortRules.Names(proto, port) {
		return policy.PortRules{}, false
	}
	client, isContainer := r.Others[from]
	isOnClientsNetwork := func(a netip.Addr) bool { return r.Others[a].Network == client.Network }
	return server.PortRules, !isContainer || !slices.ContainsFunc(append([]netip.Addr{to}, server.OtherAddrs...), isOnClientsNetwork)
}

// serverOfNamedPort returns the container of the network that an outside client tries to reach at a port that this
// network's policy names, and that the container has on another.
func (r Resolver) serverOfNamedPort(a datapath.Attempt) (End, bool) {
	server := r.Now.byOtherAddr[a.To]
	if server == nil || a.Link != "" {
		return End{}, false
	}
	rules, named := r.portRulesFor(a.From, a.To, a.Proto, a.Port)
	isThisNetwork := func(m policy.Membership) bool { return m.Network == server.Network && m.Names(a.Proto, a.Port) }
	return server.at(a.To), named && slices.ContainsFunc(rules.Others, isThisNetwork)
}

// mayConcern is false for most attempts of other networks. It is cheap, because each network gets all attempts.
func (r Resolver) mayConcern(a datapath.Attempt) bool {
	if a.Link != "" {
		return r.ownerOf(a.Link) != nil || r.Bridges[a.Link] == r.Bridge
	}
	from, _ := r.member(a.From)
	to, _ := r.member(a.To)
	return !mode.Switched(r.Now.network) && (from.isLocal() || to.isLocal())
}

// ofFrame makes the owner of the bridge port that has recorded a connection its client or its server. It returns false if
// the owner is neither: a bridge sends a frame for an unknown MAC address to all its ports.
func (r Resolver) ofFrame(c Connection, owner *Local) (Connection, bool) {
	from, to := c.From.Address, c.To.Address
	switch {
	case c.To.Endpoint == owner.ID: // The owner is the server.
	case mode.MayUseAddress(owner.Endpoint, from):
		c.From = owner.at(from)
		return c, true
	case mode.MayUseAddress(owner.Endpoint, to):
		c.To = owner.at(to)
	default: // Without anti-spoofing, the owner may have sent from any address.
		c.From = owner.at(from)
		return c, !mode.Checked(r.Now.network, owner.Endpoint)
	}
	if c.From.isLocal() && c.From.Endpoint != owner.ID { // A local container's frame would have its own port.
		c.From = End{Kind: Outside, Address: from}
	}
	return c, true
}

// sharedServer returns the container of the network that an attempt reaches at a port that it publishes on another one.
func (r Resolver) sharedServer(a datapath.Attempt) (End, bool) {
	server, there := r.Now.byOtherAddr[a.To], r.Others[a.To]
	if server == nil || a.Link != "" || !there.publishes(a) {
		return End{}, false
	}
	return server.at(a.To), true
}

// Limited returns the client or the server that has exceeded its rate, if it concerns the network. A client of routed
// packets that is no container may have sent to any network.
func (r Resolver) Limited(a datapath.Attempt) (End, bool) {
	owner := r.ownerOf(a.Link)
	switch {
	case a.Link != "" && owner == nil:
		return End{}, false
	case a.Link != "" && a.Kind == datapath.AttemptClientLimited:
		return r.end(a.From), true
	case a.Link != "":
		return owner.at(cmp.Or(owner.Addr(record.IPv4), owner.Addr(record.IPv6))), true
	case mode.Switched(r.Now.network):
		return End{}, false
	case a.Kind == datapath.AttemptServerLimited:
		server, _ := r.member(a.To)
		return server, server.isLocal()
	}
	return r.end(a.From), true
}

func (e End) isLocal() bool { return e.Kind == Container && e.Endpoint != "" }

// ownerOf returns the container at a bridge port, or nil if that is not in the network.
func (r Resolver) ownerOf(port string) *Local {
	return cmp.Or(r.Now.byPort[port], r.Before.byPort[port])
}

// member returns who has been assigned an address of the network, on any host.
func (r Resolver) member(a netip.Addr) (End, bool) {
	if end, ok := r.Now.byAddr[a]; ok {
		return end, true
	}
	end, ok := r.Before.byAddr[a]
	return end, ok
}

// end returns who has an address.
func (r Resolver) end(a netip.Addr) End {
	if end, ok := r.member(a); ok {
		return end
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
	for _, containers := range [][]Local{r.Now.local, r.Before.local} {
		for i := range containers {
			if c := &containers[i]; mode.HasFurtherAddress(c.Endpoint, a) {
				return c.at(a)
			}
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
