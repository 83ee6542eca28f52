package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/errtext"
)

// checkConflict returns an error if a LAN device or another host already uses an address. The error names that user.
func (i *IPAM) checkConflict(ctx context.Context, p *pool, r addressRequest, a netip.Addr) error {
	id := r.id
	hinted := allocation.WithProbeHint(ctx, i.probeHint(p, r, a))
	if err := i.driver.CheckFree(hinted, id.Tenant(), id.Prefix, a); err != nil {
		return err
	}
	link := id.DHCP()
	if _, ours := i.holder(id.Pool); ours || link == "" {
		return nil
	}
	device, taken, err := i.probe(ctx, link, a)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("probe %s on the LAN: %w", a, ctx.Err())
	case err != nil:
		i.log.WithField("pool", id.Prefix.String()).WithError(err).Debug("probing the LAN failed")
	case taken && i.owns(ctx, link, a):
		return fmt.Errorf("address %s is this host's own, on %s; "+errtext.ChooseAnother, a, link)
	case taken:
		return fmt.Errorf("address %s is in use on the LAN: %s answers for it on %s; "+errtext.ChooseAnother, a, device, link)
	}
	return nil
}

// probeHint returns what the driver needs to know to choose the probe for an address.
func (i *IPAM) probeHint(p *pool, r addressRequest, a netip.Addr) allocation.ProbeHint {
	hint := allocation.ProbeHint{PoolID: r.id.String(), DHCPLink: r.id.DHCP(), OwnDriver: i.onlyOwnDriver(p)}
	if task.MatchString(r.container) {
		return hint
	}
	hint.Container = r.container
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.leases.At(a); l != nil {
		hint.LeaseConfirmed = l.SameAddress && !l.MaybeDeclined
	}
	hint.HeldAtShutdown = hint.DHCPLink == "" && a == r.kept && p.HeldAtShutdown(a, i.now())
	hint.Fixed = r.want.IsValid() || p.ReservedFor(a) != ""
	return hint
}

// onlyOwnDriver reports whether all networks with a pool's subnet are known to be LAN networks of weft's driver.
func (i *IPAM) onlyOwnDriver(p *pool) bool {
	users := i.driver.PoolUsers(p.Tenant(), p.Prefix)
	return users > 0 && users == i.countRanges(p.Pool)
}

// owns reports whether the host has an address on a link.
func (i *IPAM) owns(ctx context.Context, link string, a netip.Addr) bool {
	host, _ := i.addressed(ctx, link) // if this fails, the caller's error message is only less specific
	return slices.ContainsFunc(host, func(p netip.Prefix) bool { return p.Addr() == a })
}

// maxConflicts limits the number of addresses that one request finds in use by devices on the LAN or by other hosts. On a
// LAN, the call runs out of time first, because probes have a rate limit.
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
		var device allocation.InUseError
		otherMAC := errors.As(why, &device) && device.MAC != l.Identity.MAC
		if l.OwnMAC != [6]byte{} && !otherMAC {
			l.Void = true // the device may have taken over the MAC address with which the client asked, and so its lease
		}
	}
}
