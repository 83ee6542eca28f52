//go:build e2e

package guarantees

import (
	"fmt"
	"net/netip"
	"slices"
)

// unnamed is a long-lived container that was started without --name, and so has a name of Docker's making.
const unnamed = "brave_turing"

// containerNames are few, so that names are reused.
var containerNames = []string{"web", "db", unnamed}

// Each container has one UDP port that is never published, and one to which its host ports lead.
const (
	privatePort = 80
	publicPort  = 81
)

// givenPort returns the host port that -p opens for a container.
func givenPort(container string) uint16 {
	return uint16(8000 + slices.Index(containerNames, container))
}

// addedPort returns the host port that weft publish opens for a container.
func addedPort(container string) uint16 {
	return uint16(9000 + slices.Index(containerNames, container))
}

// chosenMAC returns a container's --mac-address.
func chosenMAC(container string) string {
	return fmt.Sprintf("02:11:22:33:44:%02x", slices.Index(containerNames, container)+1)
}

// ipv6Source says where the containers of a network get IPv6 addresses.
type ipv6Source int

const (
	withoutIPv6 ipv6Source = iota
	fromULA                // weft assigns them
	byDHCPv6
	bySLAAC
)

const (
	lanULA      = "fd00:1::/64"
	routerULA   = "fd00:1::100"
	slaacSubnet = "fec0:7766:1:1::/64"
)

// placeholders are what Docker gets for a container whose IPv6 address weft does not assign.
var placeholders = netip.MustParsePrefix("fec0::/10")

// segment is the Ethernet segment of a network.
type segment int

const (
	ownBridge segment = iota
	homeLAN           // the host's card, with the router
	guestVLAN         // another segment in the same subnet, with a camera
)

const lanSubnet = "198.51.100.0/24"

// These are outside the router's range.
var (
	fallbackRange = netip.MustParsePrefix("198.51.100.240/29")
	staticRange   = netip.MustParsePrefix("198.51.100.48/29")
	wideRange     = lanAddresses(224, 239)
)

const wideRangeOption = "198.51.100.224-239"

// networkSpec is what a user writes about a network.
type networkSpec struct {
	segment      segment
	subnet       string // "" lets weft choose
	internal     bool
	closed       bool // policy=closed
	named        bool // policy_name, with the network's name
	hostFirewall bool
	dockerIPAM   bool
	dhcp         bool
	fallback     bool
	addressRange string
	tenant       string
	reserved     map[string]string // addresses by container name
	anyRouter    bool              // the user has chosen no gateway
	ipv6         ipv6Source

	createdIn lanModel // only in the model: the LAN when the network was created
}

func (s networkSpec) followsRouter() bool { return s.anyRouter || s.subnet == "" }

// isRoomyLAN reports whether a network is on the LAN, and has enough addresses for devices and owners to take some.
func (s networkSpec) isRoomyLAN() bool { return s.dhcp || s.addressRange == wideRangeOption }

// catalog has the networks by name. Their pools are small, so that addresses are reused.
var catalog = map[string]networkSpec{
	"auto":          {},
	"auto2":         {},
	"auto-closed":   {closed: true},
	"auto-firewall": {hostFirewall: true},
	"auto-named":    {named: true},
	"apps-named":    {subnet: "10.30.0.0/29", named: true},
	"apps":          {subnet: "10.30.0.0/29"},
	"apps-closed":   {subnet: "10.30.0.0/29", closed: true},
	"apps-firewall": {subnet: "10.30.0.0/29", hostFirewall: true},
	"internal":      {subnet: "10.31.0.0/29", internal: true},
	"reserved":      {subnet: "10.32.0.0/29", reserved: map[string]string{"db": "10.32.0.2"}},
	"tenant-red":    {subnet: "10.33.0.0/29", internal: true, tenant: "red"},
	"tenant-blue":   {subnet: "10.33.0.0/29", internal: true, tenant: "blue"},
	"docker-ipam":   {subnet: "10.34.0.0/29", dockerIPAM: true},
	"dhcp":          {segment: homeLAN, subnet: lanSubnet, dhcp: true},
	"dhcp2":         {segment: homeLAN, subnet: lanSubnet, dhcp: true},
	"dhcp-auto":     {segment: homeLAN, dhcp: true},
	"dhcp-fallback": {segment: homeLAN, subnet: lanSubnet, dhcp: true, fallback: true},
	"range":         {segment: homeLAN, subnet: lanSubnet, addressRange: "198.51.100.200-203"},
	"range2":        {segment: homeLAN, subnet: lanSubnet, addressRange: "198.51.100.210-213"},
	"vlan-tenant":   {segment: guestVLAN, subnet: lanSubnet, addressRange: "198.51.100.220-223", tenant: "guest"},
	"lan":           {segment: homeLAN, subnet: lanSubnet, anyRouter: true, dhcp: true},
	"lan-dhcpv6":    {segment: homeLAN, subnet: lanSubnet, anyRouter: true, dhcp: true, ipv6: byDHCPv6},
	"lan-slaac":     {segment: homeLAN, subnet: lanSubnet, anyRouter: true, dhcp: true, ipv6: bySLAAC},
	"wide":          {segment: homeLAN, subnet: lanSubnet, anyRouter: true, addressRange: wideRangeOption},
	"wide-ipv6":     {segment: homeLAN, subnet: lanSubnet, anyRouter: true, addressRange: wideRangeOption, ipv6: fromULA},
}

// families are networks that compete for a subnet, a card or a container's ports.
var families = [][]string{
	{"auto", "auto2", "auto-closed", "auto-firewall", "auto-named"},
	{"apps", "apps-closed", "apps-firewall", "apps-named"},
	{"docker-ipam", "reserved", "internal"},
	{"tenant-red", "tenant-blue"},
	{"dhcp", "dhcp2", "dhcp-auto", "dhcp-fallback"},
	{"dhcp", "dhcp2", "range"},
	{"range", "range2", "vlan-tenant"},
}

// networkNames returns the networks of all families.
func networkNames() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(families...))))
}

// overlaps reports whether two networks have the same subnet, so that no container can be on both.
func (s networkSpec) overlaps(other networkSpec) bool {
	if s.segment != ownBridge && other.segment != ownBridge {
		return true
	}
	return s.subnet != "" && s.subnet == other.subnet
}

// excludes reports whether two networks cannot exist at the same time.
func (s networkSpec) excludes(other networkSpec) bool {
	if s.segment == ownBridge {
		return s.overlaps(other) && s.tenant == other.tenant
	}
	return s.overlaps(other) && s.segment != other.segment // weft refuses a tenant in a subnet that has host_access.
}

// networkConfig has the arguments of docker network create.
type networkConfig struct {
	name, subnet, gateway string
	subnet6               string
	internal, dockerIPAM  bool
	groups                bool // each container is in a group of its own name
	options, ipamOptions  map[string]string
}

// configOf returns what a user types for a network now.
func configOf(name string, m *model) networkConfig {
	s, card := catalog[name], m.card
	c := networkConfig{
		name: name, subnet: s.subnet, internal: s.internal, dockerIPAM: s.dockerIPAM,
		options: map[string]string{}, ipamOptions: map[string]string{},
	}
	switch s.segment {
	case ownBridge:
	case homeLAN:
		c.options = map[string]string{"mode": "macvlan", "parent": card, "host_access": "true"}
		if !s.followsRouter() {
			c.gateway = m.routerAddress
		}
		if s.ipv6 == bySLAAC { // This is what weft network create --lan --ipv6 writes.
			c.gateway = m.routerAddress
			c.options["follow_router"] = "true"
		}
		c.subnet6 = map[ipv6Source]string{fromULA: lanULA, byDHCPv6: m.prefix().String(), bySLAAC: slaacSubnet}[s.ipv6]
	case guestVLAN:
		c.options = map[string]string{"mode": "macvlan", "parent": vlanName}
		c.gateway = cameraAddress
	}
	if s.closed {
		c.options["policy"] = "closed"
	}
	if s.named {
		c.options["policy_name"] = name
	}
	if s.hostFirewall {
		c.options["host_firewall"] = "true"
	}
	if s.dhcp {
		c.ipamOptions["dhcp"] = card
	}
	if s.fallback {
		c.ipamOptions["dhcp_fallback"] = fallbackRange.String()
	}
	if s.addressRange != "" {
		c.ipamOptions["range"] = s.addressRange
	}
	if s.tenant != "" {
		c.ipamOptions["tenant"] = s.tenant
	}
	for container, address := range s.reserved {
		c.ipamOptions["reserve."+container] = address
	}
	return c
}
