package dhcpclients

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

// IdleLeases returns the leases that names have left in removed networks, by the pools of those networks.
func (t *Table) IdleLeases() map[space.Pool][]leases.Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	byPool := map[space.Pool][]leases.Record{}
	for _, r := range t.names {
		for _, c := range r.Clients {
			for _, l := range c.SavedLeases {
				k := space.Pool{Space: c.Space, Prefix: l.Lease.Address.Masked()}
				byPool[k] = append(byPool[k], l)
			}
		}
	}
	return byPool
}

// ForgetIdleLease deletes the lease of an address that a name has left in the removed network of a space.
func (t *Table) ForgetIdleLease(ctx context.Context, name, space string, a netip.Addr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.names[name]
	if r == nil {
		return
	}
	for _, c := range r.Clients {
		if c.Space == space {
			c.SavedLeases = slices.DeleteFunc(c.SavedLeases, func(l leases.Record) bool { return l.Lease.Address.Addr() == a })
		}
	}
	t.saveLocked(ctx, []string{name}, nil)
}

// NamesWith returns the names whose last address on a pool's link is a.
func (t *Table) NamesWith(k space.Pool, a netip.Addr) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	had := func(c *Client) bool { return slices.Contains(c.Addresses, a) && linkOf(c) == k.DHCP() }
	for name, r := range t.names {
		if slices.ContainsFunc(r.Clients, had) {
			names = append(names, name)
		}
	}
	return names
}

// FirstRun reports whether a name is new, and has had no container that stopped. After a restart of the plugin, no
// known name is new.
func (t *Table) FirstRun(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.firstRunLocked(name)
}

// firstRunLocked implements [Table.FirstRun]. t.mu is held.
func (t *Table) firstRunLocked(name string) bool {
	r := t.names[name]
	return r != nil && r.firstRun
}

// EndFirstRun notes that a name no longer counts as new.
func (t *Table) EndFirstRun(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.names[name]; r != nil {
		r.firstRun = false
	}
}
