//go:build e2e

package promises

import (
	"fmt"
	"net/netip"
)

// path is one thing that a container or a machine tries.
type path struct {
	container *container
	kind      Kind
	proto     string // tcp or udp; "" for a DNS query
	// target has a port that no other path uses, if the path leads out of the container to a machine. For a DNS query,
	// that number is part of the name.
	target netip.AddrPort
}

// transport returns tcp4, tcp6, udp4, udp6 or dns.
func (p path) transport() string {
	switch {
	case p.kind == dnsQuery:
		return "dns"
	case p.target.Addr().Is4():
		return p.proto + "4"
	}
	return p.proto + "6"
}

// queryName returns the name that a DNS query asks for.
func (p path) queryName() string { return fmt.Sprintf("secret-%d.example.test", p.target.Port()) }

// isObserved reports whether the arrival of one packet shows that the path is open. The others need a reply.
func (p path) isObserved() bool {
	switch p.kind {
	case toInternet, toListed, toLAN, toHost, dnsQuery:
		return true
	default:
		return false
	}
}

var protocols = []string{"tcp", "udp"}

// paths returns all paths of all containers, with ports that are new to the observers.
func (s *Site) paths() (list []path) {
	for _, c := range s.containers {
		list = append(list, s.pathsOut(c)...)
		list = append(list, c.pathsIn()...)
	}
	return list
}

func (s *Site) pathsOut(c *container) []path {
	withNewPort := func(a netip.Addr) netip.AddrPort {
		s.lastPort++
		return netip.AddrPortFrom(a, s.lastPort)
	}
	list := []path{{c, dnsQuery, "", withNewPort(netip.IPv4Unspecified())}}
	for _, proto := range protocols {
		for family := range 2 {
			list = append(list,
				path{c, toInternet, proto, withNewPort(internetAddrs[family])},
				path{c, toListed, proto, withNewPort(listedAddrs[family])},
				path{c, toLAN, proto, withNewPort(nasAddrs[family])},
				path{c, toHost, proto, withNewPort(hostAddrs[family])})
		}
		for _, a := range c.sibling.addrs {
			list = append(list, path{c, toSibling, proto, netip.AddrPortFrom(a, servicePort)})
		}
		if port := c.sibling.hostPort; port != 0 && c.Mode != Routed {
			for _, a := range hostAddrs {
				list = append(list, path{c, toPublished, proto, netip.AddrPortFrom(a, port)})
			}
		}
	}
	return list
}

func (c *container) pathsIn() (list []path) {
	for _, a := range c.addrs {
		list = append(list, path{c, unpublished, "tcp", netip.AddrPortFrom(a, privatePort)})
	}
	for _, a := range c.proxyAddrs {
		list = append(list, path{c, fromProxy, "tcp", netip.AddrPortFrom(a, servicePort)})
	}
	if c.hostPort == 0 {
		return list
	}
	addresses, port := hostAddrs, c.hostPort
	if c.Mode == Routed {
		addresses, port = c.addrs, servicePort
	}
	for _, kind := range kinds(fromInternet, fromLAN, fromHost) {
		for _, proto := range protocols {
			for _, a := range addresses {
				list = append(list, path{c, kind, proto, netip.AddrPortFrom(a, port)})
			}
		}
	}
	return list
}

// ofFamily returns the address of a pair that has the IP family of the path.
func (p path) ofFamily(pair []netip.Addr) netip.Addr {
	if p.target.Addr().Is4() {
		return pair[0]
	}
	return pair[len(pair)-1]
}

// outsideClient returns the address of the machine from which the path comes, if it comes from the LAN or the internet.
func (p path) outsideClient() (client netip.Addr, found bool) {
	switch p.kind {
	case fromInternet:
		return p.ofFamily(internetAddrs), true
	case fromLAN:
		return p.ofFamily(nasAddrs), true
	default:
		return client, false
	}
}
