package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

func (i *IPAM) poolsOfNetwork(lan string, subnets []netip.Prefix) (list []*pool) {
	for _, subnet := range subnets {
		list = append(list, i.poolsOnLAN(lan, subnet)...)
	}
	return list
}

// CheckHandover returns an error if the pools of a network might not return with its successor.
func (i *IPAM) CheckHandover(lan string, subnets []netip.Prefix) error {
	for _, p := range i.poolsOfNetwork(lan, subnets) {
		if p.prefetched != nil {
			return errors.New("its addresses would go back to the address server; remove it, and create it again")
		}
		if p.blocks != nil && p.blocks.AwaitsConfirmation() {
			return fmt.Errorf("no other host has confirmed this host's part of %s; start one, and repeat this command", p.Prefix)
		}
	}
	return nil
}

// KeepBlocks makes this host keep its part of a network's divided pools for the time d, even if the network is removed.
func (i *IPAM) KeepBlocks(lan string, subnets []netip.Prefix, d time.Duration) {
	for _, p := range i.poolsOfNetwork(lan, subnets) {
		if p.blocks != nil {
			p.blocks.KeepBlocks(d)
		}
	}
}

// ExportReservations returns the reservations of `weft address reserve` in the pools of a network.
func (i *IPAM) ExportReservations(lan string, subnets []netip.Prefix) (list []handover.Reservation) {
	for _, p := range i.poolsOfNetwork(lan, subnets) {
		p.mu.Lock()
		for name, r := range p.Added {
			_, mac, _ := strings.Cut(r.String(), ",")
			list = append(list, handover.Reservation{Space: p.Space, Pool: p.Prefix, Name: name, Address: r.Addr, MAC: mac})
		}
		p.mu.Unlock()
	}
	return list
}

// ImportReservations makes the reservations that the pools of a network lack. It continues after an error.
func (i *IPAM) ImportReservations(ctx context.Context, lan string, subnets []netip.Prefix, list []handover.Reservation) (err error) {
	present := i.ExportReservations(lan, subnets)
	for _, r := range list {
		if slices.Contains(present, r) || !slices.Contains(subnets, r.Pool) {
			continue
		}
		pools := i.poolsOnLAN(lan, r.Pool)
		if len(pools) > 1 { // A sole pool may have another space, since those of DHCP are numbered.
			pools = slices.DeleteFunc(pools, func(p *pool) bool { return p.Space != r.Space })
		}
		if len(pools) == 0 {
			err = errors.Join(err, fmt.Errorf("reserve %s for %s: its pool is not known; see `weft status pools`", r.Address, r.Name))
			continue
		}
		err = errors.Join(err, i.importReservation(ctx, pools[0], r))
	}
	return err
}

// importReservation makes a reservation in place of the saved binding that the removal of its network has left.
func (i *IPAM) importReservation(ctx context.Context, p *pool, r handover.Reservation) error {
	if _, err := i.commandReserve(ctx, p, Order{Name: r.Name, Address: r.Address, MAC: r.MAC}); err != nil {
		return err
	}
	for _, e := range i.savedBindings.In(p.Pool, nil, i.now()) {
		if e.Name == r.Name && e.Address == r.Address {
			return i.savedBindings.Delete(ctx, e)
		}
	}
	return nil
}

// CheckSpace returns an error if a network could not get a pool in the named space now, because etcd does not answer.
func (i *IPAM) CheckSpace(ctx context.Context, name string) error {
	if name == "" || i.feed == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, i.sharedTime)
	defer cancel()
	if _, err := i.shared.All(ctx); err != nil {
		return fmt.Errorf("its addresses are in etcd: %w", err)
	}
	return nil
}

// ShareSavedBindings tells the other hosts of a shared space which addresses this host has saved for names. The last
// host that leaves a pool deletes all its claims, so another host would give those addresses away. It may be repeated.
func (i *IPAM) ShareSavedBindings(ctx context.Context, lan string, subnets []netip.Prefix) (err error) {
	for _, p := range i.poolsOfNetwork(lan, subnets) {
		if !p.Shared() {
			continue
		}
		for _, e := range i.savedBindings.In(p.Pool, nil, i.now()) {
			if p.isUnbound(e.Name, e.Address) {
				err = errors.Join(err, i.shared.Keep(ctx, p.Pool, allocator.Binding{Name: e.Name, Address: e.Address, Released: e.Released}))
			}
		}
	}
	return err
}

// isUnbound reports whether a pool that keeps addresses for names has neither this name nor this address in use.
func (p *pool) isUnbound(name string, a netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	current, _, _ := p.AddressFor(name)
	return p.Options.Keep != 0 && !current.IsValid() && p.Available(a)
}
