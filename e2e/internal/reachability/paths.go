//go:build e2e

package reachability

import (
	"fmt"
	"net/netip"
)

// Path is one connection that a node tries.
type Path struct {
	From    *Node
	To      *Node    // the owner of the address
	Network *Network // the network of the address
	Server  *Node    // To, or the container that has published the port
	Proto   string
	Target  netip.AddrPort
}

// Published reports whether the target is a published port at an address of the host.
func (p Path) Published() bool { return p.Server != p.To }

// LoopbackOnly reports whether the port is published only on the host's loopback addresses.
func (p Path) LoopbackOnly() bool { return p.Target.Port() == p.Server.LoopbackPort }

// HasFamily reports whether a node has an address of the target's IP family.
func (p Path) HasFamily(n *Node) bool { return p.Target.Addr().Is4() || len(n.Networks[0].Subnets) > 1 }

// SourceNetwork returns the network through which a container sends to the target.
func (p Path) SourceNetwork() *Network {
	if p.From.IsOn(p.Network) {
		return p.Network
	}
	return p.From.Networks[0]
}

// ToBridgePort returns the path to the same address of the host, but to a port that a container on a bridge publishes.
func (p Path) ToBridgePort() Path {
	p.Server = front
	p.Target = netip.AddrPortFrom(p.Target.Addr(), front.Port)
	return p
}

// FromLaptop returns the path to the same target from a device on the LAN.
func (p Path) FromLaptop() Path {
	p.From = laptop
	return p
}

func (p Path) String() string {
	return fmt.Sprintf("%s -> %s/%s", p.From.Name, p.Target, p.Proto)
}

// transport returns tcp4, tcp6, udp4 or udp6.
func (p Path) transport() string {
	if p.Target.Addr().Is4() {
		return p.Proto + "4"
	}
	return p.Proto + "6"
}

// class describes a path by the roles of its ends.
func (p Path) class() string {
	if p.Published() {
		return p.From.role() + " -> HOST:PORT of " + p.Server.role()
	}
	return p.From.role() + " -> " + p.To.role()
}

// paths returns every path of the layout, always in the same order.
func (l Layout) paths() (list []Path) {
	for _, from := range l.nodes() {
		for _, to := range l.nodes() {
			for _, network := range to.Networks {
				if network == loopback && from != to {
					continue
				}
				list = append(list, l.pathsTo(Path{From: from, To: to, Network: network})...)
			}
		}
	}
	return list
}

// pathsTo completes a path with each IP family, port and protocol.
func (l Layout) pathsTo(p Path) (list []Path) {
	for _, subnet := range p.Network.Subnets {
		for _, s := range l.servicesAt(p.To) {
			for _, proto := range []string{"tcp", "udp"} {
				p.Server = s.server
				p.Proto = proto
				p.Target = netip.AddrPortFrom(addressIn(subnet, p.To.number), s.port)
				list = append(list, p)
			}
		}
	}
	return list
}

type service struct {
	server *Node
	port   uint16
}

// servicesAt returns the ports to try at a node's addresses.
func (l Layout) servicesAt(n *Node) []service {
	list := []service{{n, servicePort}, {n, privatePort}}
	if !n.IsHost() {
		return list
	}
	for _, c := range l.containers {
		for _, port := range []uint16{c.Port, c.LoopbackPort} {
			if port != 0 {
				list = append(list, service{c, port})
			}
		}
	}
	return list
}
