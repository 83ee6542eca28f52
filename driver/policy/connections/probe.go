package connections

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// Probe is a path on which `weft explain` or `weft ping` sends packets. Pings on that path belong to it too.
type Probe struct {
	From     netip.Addr `json:",omitzero"` // zero for this host
	To       netip.Addr `json:",omitzero"` // zero if NAT chooses the server and its port
	Protocol Protocol
	Port     uint16 `json:",omitempty"`
}

func (p Probe) covers(c Connection) bool {
	if c.From.Host != "" || c.From.Address != p.From && (p.From.IsValid() || c.From.Kind != Host) {
		return false
	}
	isPing := c.Protocol == Protocol(policy.ICMP)
	if !p.To.IsValid() {
		return isPing || c.Protocol == p.Protocol
	}
	return c.To.Address == p.To && (isPing || c.Protocol == p.Protocol && c.Port == p.Port)
}

// isProbe reports whether a connection is that of a running probe, or of an endpoint of `weft test`.
func isProbe(c Connection, running []Probe) bool {
	return record.IsTrial(c.From.Endpoint) || slices.ContainsFunc(running, func(p Probe) bool { return p.covers(c) })
}
