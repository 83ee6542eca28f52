//go:build e2e

package reachability

import (
	"net/netip"
	"slices"
)

// Kind is the role of a network.
type Kind string

// These are the kinds of networks. Containers are on the first three.
const (
	Bridge   Kind = "bridge"
	Internal Kind = "internal bridge"
	LAN      Kind = "LAN"
	Card     Kind = "second card"
	VMBridge Kind = "bridge of virtual machines"
	Loopback Kind = "loopback"
)

// Network is a link with its subnets.
type Network struct {
	Name    string
	Kind    Kind
	Link    string // the host's interface, unless the driver names it
	Subnets []netip.Prefix
}

func newNetwork(name string, kind Kind, link string, subnets ...string) *Network {
	n := &Network{Name: name, Kind: kind, Link: link}
	for _, subnet := range subnets {
		n.Subnets = append(n.Subnets, netip.MustParsePrefix(subnet))
	}
	return n
}

var (
	docker0  = newNetwork("bridge", Bridge, "docker0", "10.200.0.0/24") // It is always Docker's.
	app      = newNetwork("app", Bridge, "", "10.201.0.0/24", "fd00:201::/64")
	proxy    = newNetwork("proxy", Bridge, "", "10.202.0.0/24", "fd00:202::/64")
	named    = newNetwork("named", Bridge, "blog0", "10.203.0.0/24")
	inner    = newNetwork("inner", Internal, "", "10.204.0.0/24", "fd00:204::/64")
	lan      = newNetwork("lan", LAN, "lan0", "198.51.100.0/24", "2001:db8:1::/64")
	vlan     = newNetwork("vlan", LAN, "iot0", "192.0.2.0/24", "2001:db8:30::/64") // The host has no address there.
	guests   = newNetwork("guests", Card, "eth1", "203.0.113.0/25", "2001:db8:2::/64")
	vms      = newNetwork("vms", VMBridge, "virbr0", "203.0.113.128/25", "2001:db8:3::/64")
	loopback = newNetwork("lo", Loopback, "lo", "127.0.0.0/8", "::/127")
)

// Every node serves both ports, by TCP and UDP. Containers publish only the first.
const (
	servicePort = 80
	privatePort = 81
)

// These are the positions of the gateways in their subnets.
const (
	hostNumber   = 1
	routerNumber = 100
)

// Node is a network namespace: the host, a container or a device.
type Node struct {
	Name         string
	Container    bool
	Networks     []*Network // The first has a container's default route and published ports.
	Port         uint16     // published on all addresses
	LoopbackPort uint16     // published on 127.0.0.1 and ::1
	number       byte       // its position in each subnet
}

// IsHost reports whether the node is the Docker host.
func (n *Node) IsHost() bool { return n.number == hostNumber }

// IsVM reports whether the node is the virtual machine on a bridge of the host.
func (n *Node) IsVM() bool { return n == vm }

// IsContainerOn reports whether the node is a container whose first network is of a kind.
func (n *Node) IsContainerOn(kind Kind) bool { return n.Container && n.Networks[0].Kind == kind }

// IsOn reports whether the node has an address on a network.
func (n *Node) IsOn(network *Network) bool { return slices.Contains(n.Networks, network) }

// role describes a node by what it has in common with others.
func (n *Node) role() string {
	switch {
	case !n.Container:
		return n.Name
	case n.IsContainerOn(LAN):
		return n.Networks[0].Name + " container"
	}
	return string(n.Networks[0].Kind) + " container"
}

// addressIn returns the address at a position of a subnet.
func addressIn(subnet netip.Prefix, number byte) netip.Addr {
	address := subnet.Addr()
	for range number {
		address = address.Next()
	}
	return address
}

func on(networks ...*Network) []*Network { return networks }

// The router forwards between LAN and VLAN. The other devices use the host as their gateway.
var (
	router = &Node{Name: "router", number: routerNumber, Networks: on(lan, vlan)}
	laptop = &Node{Name: "laptop", number: 50, Networks: on(lan)}
	guest  = &Node{Name: "guest", number: 51, Networks: on(guests)}
	vm     = &Node{Name: "vm", number: 52, Networks: on(vms)}
)

var (
	legacy  = &Node{Name: "legacy", Container: true, number: 2, Networks: on(docker0), Port: 8002}
	web     = &Node{Name: "web", Container: true, number: 10, Networks: on(app, proxy), Port: 8010}
	db      = &Node{Name: "db", Container: true, number: 11, Networks: on(app), LoopbackPort: 9011}
	front   = &Node{Name: "front", Container: true, number: 12, Networks: on(proxy), Port: 8012}
	blog    = &Node{Name: "blog", Container: true, number: 13, Networks: on(named), Port: 8013}
	vault   = &Node{Name: "vault", Container: true, number: 14, Networks: on(inner)}
	media   = &Node{Name: "media", Container: true, number: 20, Networks: on(lan), Port: 8020}
	printer = &Node{Name: "printer", Container: true, number: 21, Networks: on(lan)}
	camera  = &Node{Name: "camera", Container: true, number: 30, Networks: on(vlan), Port: 8030, LoopbackPort: 9030}
	sensor  = &Node{Name: "sensor", Container: true, number: 31, Networks: on(vlan)}
)

// Layout is what a site consists of.
type Layout struct {
	host       *Node
	networks   []*Network // those that the test creates with Docker
	containers []*Node    // in the order of their start: on a LAN, a publisher comes before its neighbor
	lanMode    string
	tagged     bool // whether the VLAN is a tag on the host's first card, instead of a card of its own
}

// HomeServer returns an ordinary host, with five bridges and two macvlan networks.
func HomeServer() Layout {
	return Layout{
		host:       newHost(docker0, app, proxy, named, inner),
		networks:   on(app, proxy, named, inner, lan, vlan),
		containers: []*Node{legacy, web, db, front, blog, vault, media, printer, camera, sensor},
		lanMode:    "macvlan",
	}
}

// TaggedIPvlan returns a host with ipvlan networks and a tagged VLAN. It is small enough for an emulator.
func TaggedIPvlan() Layout {
	return Layout{
		host:       newHost(proxy),
		networks:   on(proxy, lan, vlan),
		containers: []*Node{front, media, camera, sensor},
		lanMode:    "ipvlan",
		tagged:     true,
	}
}

func newHost(bridges ...*Network) *Node {
	return &Node{Name: "host", number: hostNumber, Networks: append(on(lan, guests, vms, loopback), bridges...)}
}

func (l Layout) nodes() []*Node {
	return append([]*Node{l.host, router, laptop, guest, vm}, l.containers...)
}

// nameOf returns NODE@NETWORK for an address. Any other address is one that a driver has chosen.
func (l Layout) nameOf(address netip.Addr) string {
	for _, node := range l.nodes() {
		for _, network := range node.Networks {
			for _, subnet := range network.Subnets {
				if addressIn(subnet, node.number) == address {
					return node.Name + "@" + network.Name
				}
			}
		}
	}
	return "another address"
}
