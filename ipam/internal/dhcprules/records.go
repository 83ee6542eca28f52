package dhcprules

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Request is a container's request for an address. An address that does not apply is zero.
type Request struct {
	Client   string     // the result of ChooseClient
	Numbered bool       // the client has no name
	IP       netip.Addr // the address of --ip or of a pin, or the static one that the name keeps
	Reserved netip.Addr // the address that is reserved for the client's name
	Previous netip.Addr // the address that the client had last
	// EndpointFollows means that the driver will pass on the container's MAC address, and can still refuse it then.
	EndpointFollows bool
	// LeaseOptional means that the request is for IPv6, in a network that has IPv4 too.
	LeaseOptional bool
	HadIP         bool // the container has run with the address IP before
	// AcceptsPlaceholder means that the driver accepts an address outside the pool.
	AcceptsPlaceholder bool
}

// Fixed returns the address that the user has typed for the container, or the zero Addr.
func (q Request) Fixed() netip.Addr { return cmp.Or(q.IP, q.Reserved) }

// Records is what this host knows about the LAN of a request, in all its networks.
type Records struct {
	// InUse has the addresses of running containers.
	InUse map[netip.Addr]bool
	// OfOthers has the addresses that are reserved or pinned for other containers.
	OfOthers map[netip.Addr]bool
	Idle     []IdleLease
	// Static has the ranges that the user has declared to be outside the server's.
	Static []netipx.IPRange
	// Fallback is the range of dhcp_fallback, and FallbackRefuses stands for dhcp_fallback=refuse.
	Fallback        netipx.IPRange
	FallbackRefuses bool
	Outage          Outage
	// ShortOfTime means that the engine's call is about to end, so that only necessary exchanges take place.
	ShortOfTime bool
}

// Outage says whether the last requests found the server unreachable.
type Outage int

// The values of Outage.
const (
	NoOutage       Outage = iota
	PossibleOutage        // the server may only have ignored an unknown MAC address
	KnownOutage
)

// IdleLease is a lease of this host whose container is stopped or removed.
type IdleLease struct {
	Address  netip.Addr
	Client   string
	Numbered bool // the client has no name
	Explicit bool // its container had --ip
	// Reusable means that the lease is in the request's network, and that no other request has its client.
	Reusable bool
	// Releasable means that the client is this host's alone, and that no release is due already.
	Releasable bool
	Released   bool // a release is due, or was sent and may be lost
	Expired    bool
	// OtherIdentity means that the lease is known to be granted to another MAC address or client identifier than the
	// request has.
	OtherIdentity bool
	// HeldAtShutdown means that its container ran when the host went down, and that no server has granted a lease since.
	HeldAtShutdown bool
}

// Held reports whether the server probably still holds the address for this host.
func (l IdleLease) Held() bool { return l.Releasable && !l.Released && !l.Expired }

// KeepsStatic reports whether a container without a fixed address gets the address of its name without DHCP. A static
// range may also cover leases, and dhcp_fallback, whose addresses last only for an outage. A lease of the client is
// newer than its binding, because a start with a static address ends the lease.
func KeepsStatic(q Request, r Records, bound netip.Addr) bool {
	leased := slices.ContainsFunc(r.Idle, func(l IdleLease) bool { return l.Address == bound || q.owns(l) })
	return r.isStatic(bound) && !leased && !r.Fallback.Contains(bound) && !r.unavailable(bound)
}

func (r Records) isStatic(a netip.Addr) bool {
	return slices.ContainsFunc(r.Static, func(static netipx.IPRange) bool { return static.Contains(a) })
}

func (r Records) unavailable(a netip.Addr) bool { return r.InUse[a] || r.OfOthers[a] }
