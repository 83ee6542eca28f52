package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/probehint"
	"github.com/weftnet/weft/ipam/space"
)

// checkConflict returns an error if a LAN device or another host already uses an address. The error names that user.
func (i *IPAM) checkConflict(ctx context.Context, id space.ID, a netip.Addr) error {
	if i.networks.CheckFree != nil {
		expected := func() []netip.Addr { return i.expectedAddresses(id, a) }
		hinted := probehint.NewContext(ctx, probehint.Hint{PoolID: id.String(), DHCPLink: id.DHCP(), Expected: expected})
		if err := i.networksOf(id.Tenant()).CheckFree(hinted, id.Prefix, a); err != nil {
			return err
		}
	}
	link := id.DHCP()
	if _, ours := i.holder(id.Pool); ours || link == "" || i.probe == nil {
		return nil
	}
	device, taken, err := i.probe(ctx, link, a)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("probe %s on the LAN: %w", a, ctx.Err())
	case err != nil:
		i.log.WithField("pool", id.Prefix.String()).WithError(err).Debug("probing the LAN failed")
	case taken && i.owns(ctx, link, a):
		return fmt.Errorf("address %s is this host's own, on %s; choose another", a, link)
	case taken:
		return fmt.Errorf("address %s is in use on the LAN: %s answers for it on %s; choose another", a, device, link)
	}
	return nil
}

// owns reports whether the host has an address on a link.
func (i *IPAM) owns(ctx context.Context, link string, a netip.Addr) bool {
	host, _ := i.addressed(ctx, link) // if this fails, the caller's error message is only less specific
	return slices.ContainsFunc(host, func(p netip.Prefix) bool { return p.Addr() == a })
}

// maxConflicts limits the number of addresses that one request finds in use by devices on the LAN or by other hosts. A
// used address is detected at once, so the limit can be high. A free address takes up to 300 ms to confirm.
const maxConflicts = 128

// noteConflict records that a LAN device or another host uses an address. A leased address is declined when it is
// freed; any other address goes into quarantine. why names the user. The lease of a swarm's slot is left alone, because
// the user may be the slot's previous task on another node.
func (i *IPAM) noteConflict(r addressRequest, a netip.Addr, why error) {
	p := i.pool(r.id.Pool)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	i.history.Void(p.historyKey(a))
	switch l := p.leases.At(a); {
	case l == nil:
		p.Quarantine(a, i.now())
	case r.forSlot():
		l.Void = true
		i.log.WithField("pool", p.Prefix.String()).WithError(why).Infof("%s cannot have its address; its previous task may still run", r.name)
	default:
		p.leases.Decline(l, why)
	}
}
