package poolstatus

import "net/netip"

// Server is the state of a pool whose addresses an address server grants.
type Server struct {
	URL     string `json:"url"`
	Spare   int    `json:"spare"` // addresses that are neither used, bound to a name nor in quarantine
	Warning string `json:"trouble,omitempty"`
	// Unknown has the addresses that the server lists for this host, which has no record of them.
	Unknown []netip.Addr `json:"unknown,omitempty"`
	// Unlisted has the addresses of this host that the server does not list.
	Unlisted []netip.Addr `json:"unlisted,omitempty"`
	// Static has the addresses that are held for --ip, and that no container has now.
	Static []netip.Addr `json:"static,omitempty"`
}
