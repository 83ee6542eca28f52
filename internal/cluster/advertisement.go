package cluster

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Advertisement is one host's complete state of one network: its tunnel address, settings and endpoints.
type Advertisement struct {
	Host    string `json:"host"`    // the host's ID
	Name    string `json:"name"`    // the host name, for display
	VNI     uint32 `json:"vni"`     // VXLAN network identifier, 1 to 2^24-1 (RFC 7348 §4)
	Version uint64 `json:"version"` // the version grows with every change
	// Gone marks a withdrawal: the last Advertisement of a host that left the network.
	Gone bool `json:"gone,omitempty"`
	// VTEP is the host's address on the underlay, or inside the encrypted tunnels. Port is its UDP port there.
	VTEP       netip.Addr     `json:"vtep,omitzero"`
	Port       uint16         `json:"port,omitempty"`
	Encryption EncryptionPeer `json:"cipher,omitzero"`
	Ways       Ways           `json:"ways,omitzero"`
	MTU        int            `json:"mtu,omitempty"` // the MTU inside containers, in bytes
	Subnets    []netip.Prefix `json:"subnets,omitempty"`
	// Ranges are the parts of Subnets from which the host allocates addresses. The list is empty if they are unknown,
	// or if the hosts allocate from a shared space.
	Ranges []netip.Prefix `json:"ranges,omitempty"`
	// Spaces are the address spaces of Subnets, in the same order. Empty if unknown.
	Spaces []Space `json:"spaces,omitempty"`
	Policy Policy  `json:"policy,omitzero"`
	// NamesPolicies is set by the releases that know the option policy_name and [Policy.Released].
	NamesPolicies bool `json:"namesPolicies,omitempty"`
	// Endpoints are sorted by MAC.
	Endpoints []Endpoint `json:"endpoints,omitempty"`
}

// Endpoint is a container's interface on a network, as other hosts see it.
type Endpoint struct {
	MAC   datapath.MAC `json:"mac"`
	Addrs []netip.Addr `json:"addrs,omitempty"`
	// Timestamp orders endpoints with the same address or MAC: the latest wins on all
	// hosts.
	Timestamp uint64 `json:"claim"`
	// Service is the virtual IP address of the container's swarm service. Shared is a virtual IP address that the user
	// gave to several containers. Own is a virtual IP address that leads only to the container with the latest
	// Timestamp.
	Service netip.Addr `json:"service,omitzero"`
	Shared  netip.Addr `json:"shared,omitzero"`
	Own     netip.Addr `json:"own,omitzero"`
	// Affinity keeps all connections of a client with one container of the service.
	Affinity bool `json:"affinity,omitempty"`
	// Draining means that the container is about to stop. It keeps its connections, and others get the new ones.
	Draining bool `json:"draining,omitempty"`
	// Ports are the ports that the container publishes on all hosts.
	Ports []Port `json:"ports,omitempty"`
	// Names are the container's DNS names on the network. The container's own name comes first.
	Names []string `json:"names,omitempty"`
	// Groups are the container's groups in the network's policy, sorted.
	Groups []string `json:"groups,omitempty"`
}

// same compares two advertisements without their versions.
func (p Advertisement) same(o Advertisement) bool {
	return p.sameSettings(o) && slices.EqualFunc(p.Endpoints, o.Endpoints, Endpoint.same)
}

// sameSettings compares two advertisements without their versions and endpoints.
func (p Advertisement) sameSettings(o Advertisement) bool {
	return p.Host == o.Host && p.Name == o.Name && p.VNI == o.VNI && p.Gone == o.Gone && p.Fits(o) == nil &&
		p.VTEP == o.VTEP && p.Encryption == o.Encryption && p.Ways.Same(o.Ways) &&
		slices.Equal(p.Ranges, o.Ranges) && slices.Equal(p.Spaces, o.Spaces) && p.Policy == o.Policy && p.NamesPolicies == o.NamesPolicies
}

// ipv4 returns the IPv4 address, or the zero Addr.
func (e Endpoint) ipv4() (a netip.Addr) {
	if i := slices.IndexFunc(e.Addrs, netip.Addr.Is4); i >= 0 {
		a = e.Addrs[i]
	}
	return a
}

func (e Endpoint) same(o Endpoint) bool {
	return e.MAC == o.MAC && e.Timestamp == o.Timestamp && slices.Equal(e.Addrs, o.Addrs) &&
		e.Service == o.Service && e.Shared == o.Shared && e.Own == o.Own && e.Affinity == o.Affinity && e.Draining == o.Draining &&
		slices.Equal(e.Ports, o.Ports) && slices.Equal(e.Names, o.Names) && slices.Equal(e.Groups, o.Groups)
}
