//go:build e2e

package guarantees

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/e2e/internal/harness"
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

// segment is the Ethernet segment of a network.
type segment int

const (
	ownBridge segment = iota
	homeLAN           // the host's card, with the router
	guestVLAN         // another segment in the same subnet, with a camera
)

const lanSubnet = "198.51.100.0/24"

// fallbackRange is outside the router's range.
var fallbackRange = netip.MustParsePrefix("198.51.100.240/29")

// networkSpec is what a user writes about a network.
type networkSpec struct {
	segment      segment
	subnet       string // "" lets weft choose
	internal     bool
	closed       bool // policy=closed
	hostFirewall bool
	dockerIPAM   bool
	dhcp         bool
	fallback     bool
	addressRange string
	tenant       string
	reserved     map[string]string // addresses by container name
}

// catalog has the networks by name. Their pools are small, so that addresses are reused.
var catalog = map[string]networkSpec{
	"auto":          {},
	"auto2":         {},
	"auto-closed":   {closed: true},
	"auto-firewall": {hostFirewall: true},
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
}

// families are networks that compete for a subnet, a card or a container's ports.
var families = [][]string{
	{"auto", "auto2", "auto-closed", "auto-firewall"},
	{"apps", "apps-closed", "apps-firewall"},
	{"docker-ipam", "reserved", "internal"},
	{"tenant-red", "tenant-blue"},
	{"dhcp", "dhcp2", "dhcp-auto", "dhcp-fallback"},
	{"dhcp", "dhcp2", "range"},
	{"range", "range2", "vlan-tenant"},
}

func networkNames() []string { return slices.Sorted(maps.Keys(catalog)) }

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
	internal, dockerIPAM  bool
	groups                bool // each container is in a group of its own name
	options, ipamOptions  map[string]string
}

// configOf returns what a user types for a network while the host's card has this name.
func configOf(name, card string) networkConfig {
	s := catalog[name]
	c := networkConfig{
		name: name, subnet: s.subnet, internal: s.internal, dockerIPAM: s.dockerIPAM,
		options: map[string]string{}, ipamOptions: map[string]string{},
	}
	switch s.segment {
	case ownBridge:
	case homeLAN:
		c.options = map[string]string{"mode": "macvlan", "parent": card, "host_access": "true"}
		if s.subnet != "" {
			c.gateway = harness.Client4
		}
	case guestVLAN:
		c.options = map[string]string{"mode": "macvlan", "parent": vlanName}
		c.gateway = cameraAddress
	}
	if s.closed {
		c.options["policy"] = "closed"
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
