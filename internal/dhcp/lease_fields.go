package dhcp

import (
	"fmt"
	"net/netip"
	"time"
)

// Lease is a lease that a server granted or, in an offer, would grant. Its JSON form is part of a
// record that outlives the process.
type Lease struct {
	// Address has the server's mask (option 1). DHCPv6 has no mask: the address then gets the
	// prefix length of the requested prefix.
	Address netip.Prefix
	// Server is the server identifier (option 54). DHCPv6 has ServerDUID instead.
	Server     netip.Addr `json:",omitzero"`
	ServerDUID []byte     `json:",omitempty"`

	// Router is the default router, or the zero Addr if there is none. If a server sends
	// classless routes, the default route among them counts, not the router option (RFC 3442).
	Router netip.Addr   `json:",omitzero"`
	MTU    int          `json:",omitzero"`  // the MTU in bytes (option 26); 0 if the server sent none
	Routes []Route      `json:",omitempty"` // the first maxRoutes routes; MoreRoutes counts the rest
	DNS    []netip.Addr `json:",omitempty"`
	Domain string       `json:",omitempty"` // the domain name (option 15); with DHCPv6, the first entry of Search
	Search []string     `json:",omitempty"` // search domains (option 119)

	MoreRoutes int `json:",omitempty"`

	// Granted is when the request was first sent. The lease times start then (RFC 2131, 4.4.1),
	// so the lease never ends earlier on the server than here. It has a monotonic reading; see package clock.
	Granted time.Time
	// StoredDate is the date of Granted in the record that the lease was read from, or zero if it was granted to this
	// process.
	StoredDate time.Time `json:"-"`
	// After Renew (T1), the lease should be extended; after Rebind (T2), by any server; after
	// Valid, it has ended. An infinite lease has 2^32-1 seconds.
	Renew, Rebind, Valid time.Duration
}

// These constants limit the lists from a server, because a lease is stored on disk and any device on the LAN may reply.
const (
	maxRoutes = 64
	maxNames  = 16 // the limit for name servers, and that for search domains
)

// Route is a classless route (RFC 3442). An unspecified Via (0.0.0.0) means that the destination is
// on the link.
type Route struct {
	To  netip.Prefix
	Via netip.Addr
}

// server names the server that granted the lease, for messages.
func (l *Lease) server() string {
	if l.Server.IsValid() {
		return l.Server.String()
	}
	return fmt.Sprintf("with DUID %x", l.ServerDUID)
}

// times sets T1 and T2 to their defaults (RFC 2131, 4.4.5) if the server sent none or impossible
// ones.
func (l *Lease) times() {
	if l.Rebind <= 0 || l.Rebind > l.Valid {
		l.Rebind = l.Valid / 8 * 7
	}
	if l.Renew <= 0 || l.Renew > l.Rebind {
		l.Renew = min(l.Valid/2, l.Rebind)
	}
}
