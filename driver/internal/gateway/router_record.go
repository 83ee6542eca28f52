package gateway

import "net/netip"

// RouterRecord is stored beside a LAN network. A network that was stored without one has the zero RouterRecord.
type RouterRecord struct {
	Version int
	// Follow is nil if the network was created with a gateway, and without the option follow_router.
	Follow *bool `json:",omitempty"`
	// Gateway has replaced the gateway with which the network was created.
	Gateway netip.Addr `json:",omitzero"`
}

// Follows reports whether starts take a new router. fromDHCP means that a DHCP server supplied the network's gateway.
func (r RouterRecord) Follows(fromDHCP bool) bool {
	if r.Follow == nil {
		return fromDHCP
	}
	return *r.Follow
}

// RouterReport is the result of looking for a new router. It is zero if there is nothing to report.
type RouterReport struct {
	Present, New netip.Addr
	Follows      bool
}
