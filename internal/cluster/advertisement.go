package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Advertisement is one host's complete state of one network: its tunnel address, settings and endpoints.
type Advertisement struct {
	Host    string `json:"host"`    // the host's ID
	Name    string `json:"name"`    // its host name, for people
	VNI     uint32 `json:"vni"`     // VXLAN network identifier, 1 to 2^24-1 (RFC 7348 §4)
	Version uint64 `json:"version"` // grows with every change
	// Gone marks a withdrawal: the last Advertisement of a host that left the network.
	Gone bool `json:"gone,omitempty"`
	// VTEP is the host's address on the underlay, or inside the encrypted tunnels. Port is its UDP port there.
	VTEP    netip.Addr     `json:"vtep,omitzero"`
	Port    uint16         `json:"port,omitempty"`
	Cipher  Cipher         `json:"cipher,omitzero"`
	Ways    Ways           `json:"ways,omitzero"`
	MTU     int            `json:"mtu,omitempty"` // bytes, inside containers
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// Ranges are the parts of Subnets that the host assigns addresses from. Empty if
	// unknown, and if hosts share them.
	Ranges []netip.Prefix `json:"ranges,omitempty"`
	// Spaces are the address spaces of Subnets, in the same order. Empty if unknown.
	Spaces []Space `json:"spaces,omitempty"`
	Policy Policy  `json:"policy,omitzero"`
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
	// Service is the virtual address of the container's swarm service. Shared is a virtual address that the user gave
	// to several containers. Own is one that leads only to the container with the latest Timestamp.
	Service netip.Addr `json:"service,omitzero"`
	Shared  netip.Addr `json:"shared,omitzero"`
	Own     netip.Addr `json:"own,omitzero"`
	// Affinity keeps all connections of a client with one container of the service.
	Affinity bool `json:"affinity,omitempty"`
	// Ports are those that the container publishes on all hosts.
	Ports []Port `json:"ports,omitempty"`
	// Names are the container's DNS names on the network. The container's own name comes first.
	Names []string `json:"names,omitempty"`
	// Groups are those of the container in the network's policy, sorted.
	Groups []string `json:"groups,omitempty"`
}

// Limits of a host's ID and name, in bytes.
const (
	maxID    = 64
	MostName = 255
)

// MaxVNI is the highest VNI: it has 24 bits.
const MaxVNI = 1<<24 - 1

// maxEndpoints is the number of ports of a Linux bridge, less the tunnel.
const maxEndpoints = 1022

// maxSubnets is more than Docker gives a network: one for each address family.
const maxSubnets = 16

// maxClockSkew is how far another host's version or timestamp may be ahead of this host's clock. Each value must
// exceed the previous one, so accepting one from the far future would block all later updates.
const maxClockSkew = time.Hour

// skewMargin is how far below that limit another host's timestamp must be for this host to advance its clock past it.
// Closer to the limit, other hosts would reject the result.
const skewMargin = uint64(time.Minute)

// Latest returns the highest version or timestamp that is accepted now.
func Latest(now time.Time) uint64 { return uint64(max(now.Add(maxClockSkew).UnixNano(), 0)) }

// ErrAhead rejects a version or timestamp above Latest.
var ErrAhead = errors.New("the clocks of the two hosts differ by more than an hour")

// Check returns an error if the advertisement is invalid. until is the result of [Latest].
func (p Advertisement) Check(until uint64) error {
	switch {
	case !IsID(p.Host) || len(p.Name) > MostName:
		return errors.New("invalid advertisement: no valid host ID or name")
	case p.VNI == 0 || p.VNI > MaxVNI:
		return fmt.Errorf("advertisement of %s: VNI %d is outside 1 to %d", p.Host, p.VNI, MaxVNI)
	case p.Version > until:
		return fmt.Errorf("advertisement of %s: version %d: %w", p.Host, p.Version, ErrAhead)
	case p.Gone:
		return nil
	case !p.VTEP.IsValid() || p.VTEP.IsUnspecified() || p.VTEP.IsMulticast() || p.VTEP.Is4In6():
		return fmt.Errorf("advertisement of %s: %s is not a valid tunnel address", p.Host, p.VTEP)
	case p.MTU < 0 || p.MTU > 1<<16-1 || len(p.Subnets) > maxSubnets:
		return fmt.Errorf("advertisement of %s: invalid MTU (%d) or too many subnets (%d)", p.Host, p.MTU, len(p.Subnets))
	case len(p.Endpoints) > maxEndpoints:
		return fmt.Errorf("advertisement of %s: %d endpoints exceed the ports of a bridge", p.Host, len(p.Endpoints))
	}
	if err := cmp.Or(p.checkRanges(), p.checkSpaces(), p.checkCipher(), p.checkWays(), p.checkPolicy(until)); err != nil {
		return err
	}
	for _, e := range p.Endpoints {
		if e.MAC == (datapath.MAC{}) || e.MAC[0]&1 != 0 || len(e.Addrs) > 2 {
			return fmt.Errorf("advertisement of %s: endpoint %s has an invalid MAC address or more than two IP addresses", p.Host, e.MAC)
		}
		if !slices.Equal(e.Names, NamesOf(e.Names)) {
			return fmt.Errorf("advertisement of %s: endpoint %s has invalid names %q", p.Host, e.MAC, e.Names)
		}
		if e.Timestamp > until {
			return fmt.Errorf("advertisement of %s: timestamp %d of endpoint %s: %w", p.Host, e.Timestamp, e.MAC, ErrAhead)
		}
		for _, a := range []netip.Addr{e.Service, e.Shared, e.Own} {
			if a.IsValid() && (!a.Is4() || !slices.ContainsFunc(p.Subnets, func(s netip.Prefix) bool { return s.Contains(a) })) {
				return fmt.Errorf("advertisement of %s: endpoint %s has the service address %s, which is not in %s", p.Host, e.MAC, a, textOf(p.Subnets))
			}
		}
		for _, a := range e.Addrs {
			if !a.IsValid() || a.IsUnspecified() || a.IsMulticast() || a.Zone() != "" || a.Is4In6() {
				return fmt.Errorf("advertisement of %s: endpoint %s has the invalid address %q", p.Host, e.MAC, a)
			}
		}
	}
	return p.checkPorts()
}

// checkRanges rejects ranges outside the network's subnets.
func (p Advertisement) checkRanges() error {
	if len(p.Ranges) > maxSubnets {
		return fmt.Errorf("advertisement of %s: too many ranges (%d)", p.Host, len(p.Ranges))
	}
	for _, r := range p.Ranges {
		within := func(s netip.Prefix) bool { return s.Bits() <= r.Bits() && s.Contains(r.Addr()) }
		if !r.IsValid() || r != r.Masked() || !slices.ContainsFunc(p.Subnets, within) {
			return fmt.Errorf("advertisement of %s: range %s is not within %s", p.Host, r, textOf(p.Subnets))
		}
	}
	return nil
}

// overlap returns a range of this host, p, that overlaps one of another host.
func (p Advertisement) overlap(o Advertisement) (mine, theirs netip.Prefix, ok bool) {
	for _, mine := range p.Ranges {
		for _, theirs := range o.Ranges {
			if mine.Overlaps(theirs) {
				return mine, theirs, true
			}
		}
	}
	return mine, theirs, false
}

// IsID reports whether s can be a host's ID. It is printed unescaped.
func IsID(s string) bool {
	return s != "" && len(s) <= maxID && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '/' })
}

// same compares two advertisements without their versions.
func (p Advertisement) same(o Advertisement) bool {
	return p.sameSettings(o) && slices.EqualFunc(p.Endpoints, o.Endpoints, Endpoint.same)
}

// sameSettings compares two advertisements without their versions and endpoints.
func (p Advertisement) sameSettings(o Advertisement) bool {
	return p.Host == o.Host && p.Name == o.Name && p.VNI == o.VNI && p.Gone == o.Gone && p.Fits(o) == nil &&
		p.VTEP == o.VTEP && p.Cipher == o.Cipher && p.Ways.Same(o.Ways) && slices.Equal(p.Ranges, o.Ranges) && slices.Equal(p.Spaces, o.Spaces) && p.Policy == o.Policy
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
		e.Service == o.Service && e.Shared == o.Shared && e.Own == o.Own && e.Affinity == o.Affinity &&
		slices.Equal(e.Ports, o.Ports) && slices.Equal(e.Names, o.Names) && slices.Equal(e.Groups, o.Groups)
}

// Fits returns an error if the settings of a network differ between two hosts.
func (p Advertisement) Fits(o Advertisement) error {
	switch {
	case p.encryption() != o.encryption():
		return fmt.Errorf("encryption, %s, and here %s", o.encryption(), p.encryption())
	case !slices.Equal(p.Subnets, o.Subnets):
		return fmt.Errorf("subnet %s, and here %s", textOf(o.Subnets), textOf(p.Subnets))
	case p.Port != o.Port:
		return fmt.Errorf("port %d, and here %d", o.Port, p.Port)
	case p.MTU != o.MTU:
		return fmt.Errorf("mtu %d, and here %d", o.MTU, p.MTU)
	}
	return nil
}

func textOf(list []netip.Prefix) string {
	if len(list) == 0 {
		return "none"
	}
	var text []string
	for _, p := range list {
		text = append(text, p.String())
	}
	return strings.Join(text, ", ")
}
