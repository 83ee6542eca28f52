package ipam

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/leases"
)

// Compose runs a pre_start hook in a container with a generated name and the addresses of its service. Nothing tells a
// plugin that the two belong together. So such a container stands in for the name that has the requested address, if it
// would not get it otherwise: its request goes on under that name. The history and the driver still see its own.
//
// Upstream: Compose 5.5.0: pkg/compose/pre_start.go, createPreStartContainer.

// isStandIn reports whether a container has got its address under another name.
func isStandIn(container, name string) bool {
	return generatedname.Match(container) && name != "" && name != container
}

// standIn lets a request go on under a name, which may be its own.
func (i *IPAM) standIn(r *addressRequest, name string) {
	if name != r.name {
		i.log.Infof("%s has asked for %s, and borrows it from %s", r.name, r.want, name)
	}
	r.name = name
}

// mayStandIn reports whether a request is that of a generated name for a fixed address, and does not stand in already.
func (r addressRequest) mayStandIn() bool {
	return r.want.IsValid() && r.name == r.container && generatedname.Match(r.name)
}

// standInName returns the name under which a request goes on: the one for which weft reserves or pins the requested
// address, or else its own.
func (p *pool) standInName(r addressRequest) string {
	if !r.mayStandIn() {
		return r.name
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if owner := p.ReservedFor(r.want); owner != "" {
		return owner
	}
	if pin, ok := r.pinned[r.want]; ok && p.At(r.want).Name == pin.Name {
		return pin.Name
	}
	return r.name
}

// standInAtServer returns the name whose client is to repeat a request that has brought no lease, or "". The server may
// reserve the address for the name that had it last. If no server answers, that name's idle lease may still be valid.
func (i *IPAM) standInAtServer(q *leaseRequest, lan lanRecords, answer dhcprules.Answer) string {
	if !q.mayStandIn() || answer == dhcprules.NotAsked {
		return ""
	}
	name := i.lastNameWith(q.pool, q.want)
	if name == "" || answer == dhcprules.Refused {
		return name
	}
	if _, ok := dhcprules.ReusableLease(dhcprules.Request{Client: leases.NameKey(name), IP: q.want}, lan.Records); ok {
		return name
	}
	return ""
}

// lastNameWith returns the name that had an address last, or "" if that is a generated one or in doubt.
func (i *IPAM) lastNameWith(p *pool, a netip.Addr) string {
	names := slices.Compact(i.namesWith(p, a))
	if len(names) != 1 || generatedname.Match(names[0]) {
		return ""
	}
	return names[0]
}
