package ipam

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// An engine that restarts forgets the pools of a swarm's networks without releasing them. The driver releases them in its
// place. The engine never tells a driver a pool ID, so the driver learns it here.
//
// Upstream: Docker 20.10.24, 29.6.0: daemon/network.go, createNetwork.

// staleReleaseTime limits the wait for etcd in ReleaseStalePool, which delays the plugin's start.
const staleReleaseTime = time.Second

// SolePool returns the pool ID of a subnet that has one pool and one network, and otherwise "". lan is the link of the
// network's LAN, if it is on one.
func (i *IPAM) SolePool(lan string, subnet netip.Prefix) string {
	pools := i.poolsOnLAN(lan, subnet)
	if len(pools) != 1 || i.unmatched(pools[0].Pool) != 0 {
		return ""
	}
	p := pools[0]
	p.mu.Lock()
	defer p.mu.Unlock()
	if ids := p.IDs(); len(ids) == 1 {
		return ids[0].String()
	}
	return ""
}

// PoolOfAddress returns the pool ID with which the engine has requested an address that waits for its endpoint. It
// returns "" unless that is certain.
func (i *IPAM) PoolOfAddress(lan string, subnet netip.Prefix, a netip.Addr) string {
	var ids []space.ID
	for _, p := range i.poolsOnLAN(lan, subnet) {
		p.mu.Lock()
		switch {
		case p.Since(a).IsZero():
		case p.lastAddress == a: // the address does not show the range, because --ip may be in any
			ids = append(ids, p.lastID)
		default:
			ids = append(ids, p.IDs()...)
		}
		p.mu.Unlock()
	}
	if len(ids) != 1 {
		return ""
	}
	return ids[0].String()
}

// ReleaseStalePool releases the addresses and the pool of a network that the driver still has, but that is stale:
// the engine no longer knows it. auxiliary has the network's --aux-address values. Failed releases are retried in the
// background. It returns the reservations that end with the pool. released is false if the pool may belong to another
// network.
func (i *IPAM) ReleaseStalePool(ctx context.Context, poolID string, auxiliary []netip.Addr) (reservations []string, released bool) {
	id, err := space.Parse(poolID)
	if err != nil {
		return nil, true
	}
	if id.Shared() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, staleReleaseTime)
		defer cancel()
	}
	if p := i.pool(id.Pool); p != nil {
		if i.mayBeLocalPool(p, id) {
			return nil, false
		}
		reservations = p.endingReservations()
		p.voidUnboundLeases()
		for _, a := range i.addressesOfStalePool(p, id, auxiliary) {
			err = errors.Join(err, i.releaseAddress(ctx, id, a))
		}
	}
	err = errors.Join(err, i.releasePool(ctx, id))
	if err != nil {
		i.log.WithField("pool", poolID).WithError(err).Debug("releasing failed; trying again")
	}
	return reservations, true
}

// EndingReservations returns the reservations that ReleaseStalePool would return, and changes nothing.
func (i *IPAM) EndingReservations(poolID string) []string {
	id, err := space.Parse(poolID)
	if err != nil {
		return nil
	}
	p := i.pool(id.Pool)
	if p == nil || i.mayBeLocalPool(p, id) {
		return nil
	}
	return p.endingReservations()
}

// mayBeLocalPool reports whether the engine may have released a swarm's pool after all, and a local network has its ID.
func (i *IPAM) mayBeLocalPool(p *pool, id space.ID) bool {
	return i.unmatched(id.Pool) > 0 && !p.hasSlotLease()
}

// hasSlotLease reports whether a task has a lease in the pool, which then belongs to a swarm's network.
func (p *pool) hasSlotLease() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.leases.All() {
		if l.OfSlot() {
			return true
		}
	}
	return false
}

// endingReservations returns the reservations of `weft address reserve` as NAME=ADDRESS[,MAC], unless they are common to
// several networks or hosts.
func (p *pool) endingReservations() (list []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Shared() || len(p.Ranges()) > 1 {
		return nil
	}
	for name, value := range options.Texts(p.Added) {
		list = append(list, name+"="+value)
	}
	slices.Sort(list)
	return list
}

// RestoreReservation repeats `weft address reserve` for a reservation from ReleaseStalePool, if its address is in
// the pool. A failure is only logged.
func (i *IPAM) RestoreReservation(ctx context.Context, poolID, reservation string) {
	id, err := space.Parse(poolID)
	p := i.pool(id.Pool)
	if err != nil || p == nil {
		return
	}
	name, value, _ := strings.Cut(reservation, "=")
	address, mac, _ := strings.Cut(value, ",")
	a, err := netip.ParseAddr(address)
	if err != nil || !p.Prefix.Contains(a) {
		return
	}
	if _, err := i.commandReserve(ctx, p, Order{Name: name, Address: a, MAC: mac}); err != nil {
		i.log.WithField("pool", poolID).WithError(err).Warnf("could not restore the reservation %s; run `weft address reserve` again", reservation)
	}
}

// addressesOfStalePool returns the addresses that must be released before a pool ID: leased ones, so that their names
// get saved leases, and those of one range in a pool that stays for other networks.
func (i *IPAM) addressesOfStalePool(p *pool, id space.ID, auxiliary []netip.Addr) []netip.Addr {
	anyAuxiliary := i.driver.Auxiliary(p.Tenant(), p.Prefix)
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.Used(p.Prefix.Addr().Is4(), false)
	switch {
	case p.leases != nil:
		return all
	case len(p.Ranges()) == 1:
		return nil
	}
	inRange := slices.DeleteFunc(all, func(a netip.Addr) bool { return !id.Bounds().Contains(a) || anyAuxiliary[a] })
	return append(inRange, auxiliary...)
}

// voidUnboundLeases keeps the leases of names from being released at the server, as they would be with keep=0. A task on
// another node may have the same client by now.
func (p *pool) voidUnboundLeases() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.leases.All() {
		if leases.NameOf(l.Key) != "" && !p.keepsLocked(l) {
			l.Void = true
		}
	}
}
