package datapath

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// State is a set of desired kernel objects. It is a plain value: computed from records, compared,
// and passed to internal/kernel, which creates or removes the objects. The zero State has none.
type State struct {
	Bridges        []Bridge
	VXLANs         []VXLAN
	Parents        []Parent
	Children       []Child
	Routes         []Route
	Rules          []Rule
	TableRoutes    []TableRoute
	Veths          []Veth
	Forwards       []Forward
	Neighbors      []Neighbor
	FastPaths      []FastPath
	Elements       []Element
	Sockets        []Socket
	ServicePorts   []ServicePort
	ServiceEntries []ServiceEntry
	ReturnPaths    []ReturnPath
	Shapers        []Shaper
	Markers        []Marker
	OVSPorts       []OVSPort
	// NoFastPaths means that the kernel does not support the fast path, so Minus does not report FastPaths as missing.
	// Only Kernel.Owned sets it.
	NoFastPaths bool
	// NoServices means that the kernel does not support service addresses, so Minus does not report them as missing.
	NoServices bool
	// NoReturns means that the kernel does not support ReturnPaths, so Minus does not report them as missing.
	NoReturns bool
	// NoFrames means that the kernel does not support the table bridge weft, so Minus does not report that table's
	// Elements as missing.
	NoFrames bool
	// NoOVS means that Open vSwitch does not respond, so Minus does not report OVSPorts as missing.
	NoOVS bool
	// NoHook means that no other program drops forwarded packets, so Minus does not report Hook as missing.
	NoHook bool
	// Forward4 and Forward6 turn on IP forwarding in the host's namespace. Remove never turns
	// it off: all networks share it.
	Forward4, Forward6 bool
	// SourceMarks makes reverse path filtering, if the host has any, heed the marks of packets. Remove never turns it
	// off. Owned reports it only together with Rules.
	SourceMarks bool
	// Hook adds an accept rule to the FORWARD chain of other programs. Without it, their policy
	// DROP would override weft's table.
	Hook bool
}

// Bridge is a Linux bridge.
type Bridge struct {
	Name string
	MAC  MAC
	MTU  int // the MTU in bytes
	// Addrs are the bridge's own addresses, the gateways of its subnets. A bridge without
	// addresses only switches: the host neither sends nor receives on it.
	Addrs []netip.Prefix
	// NoSnooping turns off IGMP and MLD snooping, so that multicast goes to all ports. A bridge
	// with a VXLAN port needs this: one host's group memberships must not decide for the
	// containers of the others. Without NoSnooping, the setting is left unchanged.
	NoSnooping bool
	// Existing marks a bridge that another program created: Ensure only checks that it exists,
	// and weft never changes or removes it.
	Existing bool
	// Down means that another program set the bridge down. Open means that the bridge lacks the tc filter against
	// 127.0.0.0/8, so only nftables drops such packets. Only Kernel.Owned sets them.
	Down, Open bool
}

// VXLAN is a VXLAN device (RFC 7348) and a port of the bridge Master, which is weft's. It finds
// other hosts only through Forwards: it joins no multicast group and learns no addresses.
type VXLAN struct {
	Name, Master string
	VNI          uint32     // VXLAN network identifier, 24 bits
	Port         uint16     // the tunnel's UDP port, on this host and the others
	Local        netip.Addr // the host's underlay address; it decides the tunnel's IP family
	MTU          int        // the MTU in bytes
	MAC          MAC
	Down         bool // set only by Owned: another program set the device down
	// Altered is set only by Owned: the device or its bridge port learns addresses, or the port
	// does not suppress neighbor requests.
	Altered bool
}

// Forward tells the VXLAN device Link where to send frames for a MAC address: to the host with the
// address VTEP. The zero MAC makes a flood entry: that host gets a copy of broadcast and unknown
// unicast frames. Any other MAC also gets a static entry in the bridge, so that its frames do not
// go to local ports.
//
// Ensure replaces the VTEP of a MAC. Remove leaves an entry unchanged if its VTEP has been
// replaced.
type Forward struct {
	Link string
	MAC  MAC
	VTEP netip.Addr
	// Altered is set only by Owned: the entry in the device or in its bridge is missing, or has
	// another state than weft sets.
	Altered bool
}

// Neighbor is a permanent neighbor entry of the bridge Link, from which the bridge replies to ARP and NDP requests for
// containers on other hosts. Ensure replaces the MAC of an address. Remove compares only the address.
type Neighbor struct {
	Link string
	Addr netip.Addr
	MAC  MAC
}

// Veth is a veth pair whose host end, Name, is a port of Master. The engine moves the other end,
// Peer, into the container, and weft does not look for it again. Owned returns its name only until
// it is moved.
type Veth struct {
	Name, Peer string
	Master     string
	MTU        int // the MTU of both ends, in bytes
	PeerMAC    MAC
	Isolated   bool // whether traffic to other isolated ports of the bridge is blocked
	Hairpin    bool // frames may leave through the port on which they arrived
	Down       bool // set only by Owned: another program set the host end down
	// BigTCP lets both ends carry TCP packets of up to BigTCPSize bytes, if the kernel supports that. The container's
	// end can get it only at its creation, so Owned does not report it and Minus ignores it.
	BigTCP bool
}

// BigTCPSize is the GSO size limit of a link with BIG TCP, in bytes. The kernel's default is 64 KiB, and its
// maximum just under 512 KiB.
const BigTCPSize = 511 << 10

// Parent is a link with macvlan and ipvlan sub-interfaces: a VLAN interface, a dummy interface that
// leads nowhere, or a link that another program created.
type Parent struct {
	Name string
	// Lower is the link below a VLAN interface (IEEE 802.1Q, tag 0x8100). Without Lower, the
	// link is a dummy interface.
	Lower string
	VLAN  int // VLAN ID, 1 to 4094
	// Existing marks a link that another program created: Ensure only checks that it exists,
	// and weft never changes or removes it.
	Existing bool
	Down     bool // set only by Owned: another program set the link down
	// Narrow is set only by Owned: the MTU of a VLAN interface differs from that of the link
	// below it. The kernel lowers it with that link's, but does not raise it.
	// Upstream: Linux 6.1.195, 7.2.13: net/8021q/vlan.c, vlan_device_event.
	Narrow bool
}

// Child is a macvlan or ipvlan sub-interface. Unless Stays is set, the engine moves it into a container, and weft does
// not look for it again. Owned returns it before that move, and after the engine has moved it back.
type Child struct {
	Name, Parent string
	Kind         string // the link type: "macvlan" or "ipvlan"
	// Mode is bridge, private, vepa or passthru for macvlan, and l2, l3 or l3s for ipvlan. Flag
	// is bridge, private or vepa, for ipvlan only.
	Mode, Flag string
	MTU        int // the MTU in bytes, at most the parent's; 0 means the parent's MTU
	MAC        MAC // the MAC address; zero for ipvlan, which uses that of its parent
	// Stays marks the host sub-interface, through which the host reaches the containers' sub-interfaces. It is up, has
	// the addresses Addrs, and replies to ARP requests only from addresses to which a Route leads.
	Stays bool
	Addrs []netip.Prefix
	// Down, Open and Full are set only by Owned, for the host sub-interface. For Down and Open, see Bridge. Full means
	// that the MTU equals the parent's.
	Down, Open, Full bool
}

// Route is a host route to one address of a container, through the host sub-interface.
type Route struct {
	Link string
	To   netip.Addr
	// MAC is the container's MAC address. It becomes a permanent neighbor entry, so that
	// the host never sends ARP requests: these would show the LAN a second MAC address for the
	// host, and an ipvlan's reply would arrive on the parent. The zero MAC means that of Link,
	// which all ipvlans of a parent share.
	MAC MAC
	// Src is the source address of the host's packets. If it is zero, Ensure chooses an address of the parent link
	// named in From.
	Src  netip.Addr
	From string
	// Table, unless zero, is the table of a Rule with PortsOnly. The route is there instead of in the main table, and
	// has no source address.
	Table uint32
}

func SortedPrefixes(p []netip.Prefix) []netip.Prefix {
	p = slices.Clone(p)
	slices.SortFunc(p, func(a, b netip.Prefix) int {
		return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits())
	})
	return p
}

func (b Bridge) String() string {
	if b.Existing {
		return fmt.Sprintf("link show %s type bridge", b.Name)
	}
	lines := []string{fmt.Sprintf("link add %s address %s mtu %d type bridge", b.Name, b.MAC, b.MTU)}
	if b.NoSnooping {
		lines[0] += " mcast_snooping 0"
	}
	for _, a := range SortedPrefixes(b.Addrs) {
		lines = append(lines, fmt.Sprintf("addr add %s dev %s", a, b.Name))
	}
	return strings.Join(lines, "\n")
}

func (v VXLAN) String() string {
	t := fmt.Sprintf("link add %s address %s master %s mtu %d type vxlan id %d local %s dstport %d nolearning",
		v.Name, v.MAC, v.Master, v.MTU, v.VNI, v.Local, v.Port)
	if v.Local.Is6() {
		t += " udp6zerocsumrx"
	}
	return t + fmt.Sprintf("\nbridge link set dev %s neigh_suppress on learning off", v.Name)
}

func (f Forward) String() string {
	if f.MAC == (MAC{}) {
		return fmt.Sprintf("bridge fdb append 00:00:00:00:00:00 dev %s dst %s", f.Link, f.VTEP)
	}
	return fmt.Sprintf("bridge fdb replace %s dev %s dst %s self master static", f.MAC, f.Link, f.VTEP)
}

func (n Neighbor) String() string {
	return fmt.Sprintf("neigh replace %s lladdr %s dev %s nud permanent", n.Addr, n.MAC, n.Link)
}

func (p Parent) String() string {
	switch {
	case p.Existing:
		return "link show " + p.Name
	case p.Lower == "":
		return fmt.Sprintf("link add %s type dummy", p.Name)
	}
	return fmt.Sprintf("link add link %s name %s type vlan id %d", p.Lower, p.Name, p.VLAN)
}

func (c Child) String() string {
	t := fmt.Sprintf("link add link %s name %s", c.Parent, c.Name)
	if c.MAC != (MAC{}) {
		t += " address " + c.MAC.String()
	}
	if c.MTU != 0 {
		t += fmt.Sprintf(" mtu %d", c.MTU)
	}
	t += fmt.Sprintf(" type %s mode %s %s", c.Kind, c.Mode, c.Flag)
	lines := []string{strings.TrimSpace(t)}
	for _, a := range SortedPrefixes(c.Addrs) {
		lines = append(lines, fmt.Sprintf("addr add %s dev %s", a, c.Name))
	}
	return strings.Join(lines, "\n")
}

func (r Route) String() string {
	t := fmt.Sprintf("route add %s dev %s", r.To, r.Link)
	if r.Src.IsValid() {
		t += " src " + r.Src.String()
	} else if r.From != "" {
		t += " src of " + r.From
	}
	if r.Table != 0 {
		t += fmt.Sprintf(" table %d", r.Table)
	}
	mac := r.MAC.String()
	if r.MAC == (MAC{}) {
		mac = "of " + r.Link
	}
	return t + fmt.Sprintf("\nneigh add %s lladdr %s dev %s nud permanent", r.To, mac, r.Link)
}

func (v Veth) String() string {
	t := fmt.Sprintf("link add %s master %s mtu %d type veth peer %s address %s", v.Name, v.Master, v.MTU, v.Peer, v.PeerMAC)
	if v.BigTCP {
		limits := fmt.Sprintf("gso_max_size %d gso_ipv4_max_size %[1]d", BigTCPSize)
		t += fmt.Sprintf("\nlink set %s %s\nlink set %s %[2]s", v.Name, limits, v.Peer)
	}
	if v.Isolated {
		t += fmt.Sprintf("\nbridge link set dev %s isolated on", v.Name)
	}
	if v.Hairpin {
		t += fmt.Sprintf("\nbridge link set dev %s hairpin on", v.Name)
	}
	return t
}

// Key returns the fields that identify the entry in the kernel. The VTEP, which can be replaced, is
// part of the key only for a flood entry.
func (f Forward) Key() Forward {
	if f.MAC == (MAC{}) {
		return Forward{Link: f.Link, VTEP: f.VTEP}
	}
	return Forward{Link: f.Link, MAC: f.MAC}
}

// Key returns the fields that identify the entry in the kernel, without the MAC, which can be
// replaced.
func (n Neighbor) Key() Neighbor { return Neighbor{Link: n.Link, Addr: n.Addr} }

// OVS is the prefix of a Bridge name that refers to Open vSwitch. A Veth with an OVSPort has only this prefix as its
// Master.
const OVS = "ovs:"

// OVSPort makes the host's end of a veth pair a port in a bridge of Open vSwitch.
type OVSPort struct {
	Name, Bridge   string
	Tag            int               // the VLAN of untagged frames; 0 leaves the choice to the switch's controller
	Trunks         []int             // the VLANs of tagged frames, sorted
	IDs            map[string]string // the interface's external_ids; other programs may add their own
	Shaped, Marked bool              // whether the link has a Shaper's queue or a Marker; ignored in comparisons
}

func (p OVSPort) String() string {
	return fmt.Sprintf("ovs port %s in %s tag %d trunks %v external_ids %q", p.Name, p.Bridge, p.Tag, p.Trunks, p.IDs)
}
