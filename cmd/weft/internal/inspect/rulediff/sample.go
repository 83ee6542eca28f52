package rulediff

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

// These are the ports of a sample until a rule asks for others.
const (
	clientPort = 40000
	serverPort = 40001
)

// firstEphemeralPort begins the range from which Linux takes the ports of clients.
const firstEphemeralPort = 32768

// distantPeers and assumedAddresses are from the ranges for documentation. The former are on no link of the host, and
// the latter stand for an address that the host may get later.
var (
	distantPeers     = map[family]netip.Addr{ipv4: netip.MustParseAddr("203.0.113.254"), ipv6: netip.MustParseAddr("2001:db8:ffff::1")}
	assumedAddresses = map[family]netip.Prefix{ipv4: netip.MustParsePrefix("192.0.2.1/32"), ipv6: netip.MustParsePrefix("2001:db8:fffe::1/128")}
)

// sample is a connection between a container and a peer outside its network, or an insider.
type sample struct {
	origin         int // the number of the first sample, from which it is derived
	outgoing       bool
	inside         insider // the server of an outgoing sample that has no peer
	link           string  // the host's interface towards the peer
	protocol       string
	client, target netip.AddrPort
	server         netip.AddrPort // the container's end, if target is a published port
	bound          bool           // whether that port is on one address only
	direct         bool           // whether target is a container's own address
	group          int            // for a published port, the position of the ports that it stands for
	assumed        assumptions
	weftIsNewer    bool // whether weft's chains precede others of the same priority
}

func (s sample) peer() netip.Addr {
	if s.inside != "" {
		return netip.Addr{}
	}
	if s.outgoing {
		return s.target.Addr()
	}
	return s.client.Addr()
}

func (s sample) withPeer(addr netip.Addr) sample {
	if s.outgoing {
		s.target = netip.AddrPortFrom(addr, s.target.Port())
	} else {
		s.client = netip.AddrPortFrom(addr, s.client.Port())
	}
	return s
}

// firstSamples returns an outgoing connection, one to each published port, one to a port that only a rule of the
// administrator could forward, and those to the containers' own addresses. Clients come from outside, and from another
// bridge of Docker's.
func (c *comparison) firstSamples() (list []sample) {
	uplink, peer := c.uplinks[0], distantPeers[c.family]
	container := c.network.gateway().Next()
	if len(c.network.Ports) > 0 {
		container = c.network.Ports[0].Container.Addr()
	}
	outgoing := sample{
		outgoing: true, link: uplink.Name, protocol: "tcp",
		client: netip.AddrPortFrom(container, clientPort), target: netip.AddrPortFrom(peer, serverPort),
	}
	unpublished := sample{
		link: uplink.Name, protocol: "tcp",
		client: netip.AddrPortFrom(peer, clientPort), target: netip.AddrPortFrom(uplink.Addrs[0].Addr(), serverPort),
	}
	list = []sample{outgoing, unpublished}
	for i, p := range c.network.Ports {
		s := unpublished
		s.protocol, s.server, s.bound, s.group = p.Protocol, p.Container, !p.onAllAddresses(), i
		s.target = netip.AddrPortFrom(s.target.Addr(), p.Host.Port())
		if s.bound {
			s.target = p.Host
		}
		if l, found := linkWith(c.uplinks, s.target.Addr()); found && s.bound {
			s.link = l.Name
		}
		list = append(list, s)
		if len(c.otherBridges) > 0 {
			list = append(list, c.onLink(s, c.otherBridges[0].Name))
		}
	}
	for _, p := range c.directTargets() {
		s := unpublished
		s.protocol, s.target, s.bound, s.direct = p.Protocol, p.Container, true, true
		list = append(list, s)
	}
	list = append(list, c.insideSamples()...)
	for i := range list {
		list[i].origin = i
	}
	return list
}

// directTargets returns the ports that clients may try at the own addresses of running containers: the published ones,
// and another of each.
func (c *comparison) directTargets() (list []Port) {
	if c.network.AllowsDirectAccess {
		return nil
	}
	for _, addr := range c.network.Running {
		list = append(list, Port{Protocol: "tcp", Container: netip.AddrPortFrom(addr, serverPort)})
	}
	list = firstOfEach(c.firewall.groupPorts(list))
	for _, p := range c.network.Ports {
		if p.Open && !p.isRouted() {
			list = append(list, p)
		}
	}
	return list
}

// groupPorts puts together the ports that no rule tells apart.
func (f *Firewall) groupPorts(ports []Port) (groups [][]Port) {
	var onPorts, onAddresses []*condition
	f.eachCondition(func(c *condition) {
		if c.field.isPort() {
			onPorts = append(onPorts, c)
		}
		if c.field.isAddress() {
			onAddresses = append(onAddresses, c)
		}
	})
	places := f.placesOfDockersRules()
	byAddress := map[netip.Addr]string{}
	positions := map[string]int{}
	for _, p := range ports {
		container := p.Container.Addr()
		if _, known := byAddress[container]; !known {
			byAddress[container] = results(onAddresses, func(c *condition) bool { return c.hasAddress(container) })
		}
		atHost := results(onPorts, func(c *condition) bool { return c.hasNumber(uint32(p.Host.Port())) })
		atContainer := results(onPorts, func(c *condition) bool { return c.hasNumber(uint32(p.Container.Port())) })
		ofDocker := []string{places[netip.AddrPortFrom(container, 0)], places[netip.AddrPortFrom(container, p.Host.Port())], places[p.Container]}
		key := fmt.Sprintln(p.Protocol, p.Host.Addr(), p.Open, byAddress[container], atHost, atContainer, ofDocker)
		if _, known := positions[key]; !known {
			positions[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[positions[key]] = append(groups[positions[key]], p)
	}
	return groups
}

func firstOfEach(groups [][]Port) (list []Port) {
	for _, group := range groups {
		list = append(list, group[0])
	}
	return list
}

// results lists the positions of the conditions that pass a test.
func results(conditions []*condition, test func(*condition) bool) string {
	var passed []int
	for i, c := range conditions {
		if test(c) {
			passed = append(passed, i)
		}
	}
	return fmt.Sprint(passed)
}

// eachCondition calls a function with the conditions of the administrator's rules.
func (f *Firewall) eachCondition(call func(*condition)) {
	for _, t := range f.tables {
		for _, c := range t.chains {
			for _, r := range c.rules {
				for i := range r.conditions {
					if r.owner == administrator {
						call(&r.conditions[i])
					}
				}
			}
		}
	}
}

// linksOf returns the host's interfaces with only the addresses of one IP family.
func (f *Firewall) linksOf(fam family) (list []hostrules.Link) {
	for _, l := range f.links {
		l.Addrs = slices.DeleteFunc(slices.Clone(l.Addrs), func(addr netip.Prefix) bool { return familyOf(addr.Addr()) != fam })
		if len(l.Addrs) > 0 {
			list = append(list, l)
		}
	}
	return list
}

// isGuestBridge knows the usual names of other programs' bridges for virtual machines and containers. As for Docker's,
// only their own addresses are behind them. weft leaves connections to them to the host's firewall: see docs/parity.md.
func isGuestBridge(name string) bool {
	return beginsWithAny(name, "virbr", "lxcbr", "lxdbr", "incusbr", "podman", "cni")
}

func beginsWithAny(name string, starts ...string) bool {
	return slices.ContainsFunc(starts, func(start string) bool { return strings.HasPrefix(name, start) })
}

// isForContainers reports whether a name, or its beginning, is that of an interface for containers or other guests.
func (f *Firewall) isForContainers(name string) bool {
	return name == "br-" || beginsWithAny(name, "wf", "veth", "docker") || isGuestBridge(name) || f.dockers.HasBridge(name)
}

// neighborOn returns another address of a link's subnet. It fails if the subnet has none.
func neighborOn(l hostrules.Link) (addr netip.Addr, ok bool) {
	own := l.Addrs[0]
	addr = own.Masked().Addr().Next()
	if addr == own.Addr() {
		addr = addr.Next()
	}
	return addr, own.Contains(addr)
}

// linkWith returns the link whose subnet has an address.
func linkWith(links []hostrules.Link, addr netip.Addr) (l hostrules.Link, found bool) {
	for _, l := range links {
		if slices.ContainsFunc(l.Addrs, func(subnet netip.Prefix) bool { return subnet.Contains(addr) }) {
			return l, true
		}
	}
	return l, false
}

func linkNamed(links []hostrules.Link, name string) (l hostrules.Link, found bool) {
	i := slices.IndexFunc(links, func(l hostrules.Link) bool { return l.Name == name })
	if i < 0 {
		return l, false
	}
	return links[i], true
}
