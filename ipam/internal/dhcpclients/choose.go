package dhcpclients

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

// Request says for whom a client is needed. Its functions are called with the table locked.
type Request struct {
	Pool space.Pool
	Name string
	Want netip.Addr // the address that the container must get, or zero
	// SlotOrigin is the origin of the client that all nodes use for a swarm's task, or "". A name that has only clients
	// of this host on the LAN keeps them.
	SlotOrigin string
	// InUse reports whether the name has or requests a lease in a space, apart from this request.
	InUse func(space string) bool
	// SameLAN reports whether a link of earlier networks led to the pool's LAN.
	SameLAN func(link string) bool
}

// Choose attaches a client of a name to a pool's space, and returns it as it was before. Its saved lease in the
// pool's IP family passes to the caller.
func (t *Table) Choose(ctx context.Context, q Request) Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	var gone []string
	isNew := t.names[q.Name] == nil
	if isNew && len(t.names) >= maxNames {
		gone = append(gone, t.oldestLocked())
	}
	r := t.recordLocked(q.Name)
	r.firstRun = r.firstRun || isNew
	before := r.choose(q, func(origin string) bool { return t.handedOverLocked(q.Name, origin) })
	before.Addresses = slices.Clone(before.Addresses)
	before.SavedLeases = slices.Clone(before.SavedLeases)
	c := r.attach(before.Origin, q.Pool.Space)
	dropSavedLease(c, q.Pool)
	t.saveLocked(ctx, []string{q.Name}, gone)
	return before
}

// choose returns the best client for a request that no other network is using, or else a new one. handedOver reports
// whether another name has the client with an origin.
func (r *record) choose(q Request, handedOver func(origin string) bool) Client {
	here := q.Pool.Space
	own := r.attachedTo(here)
	if own != nil && q.InUse(here) { // the endpoint's other IP family has chosen
		return *own
	}
	inUse := func(c *Client) bool { return !c.Detached && q.InUse(c.Space) }
	slot := r.withOrigin(q.SlotOrigin)
	if slot != nil && !inUse(slot) {
		return *slot
	}
	idle := slices.DeleteFunc(slices.Clone(r.Clients), func(c *Client) bool {
		if inUse(c) || leases.IsSlotOrigin(c.Origin) {
			return true
		}
		if link := linkOf(c); link != q.Pool.DHCP() {
			// A client without an address of this IP family is reused too. Otherwise it would compete with the new one later.
			otherSubnet := slices.ContainsFunc(c.Addresses, func(a netip.Addr) bool {
				return a.Is4() == q.Pool.Prefix.Addr().Is4() && !q.Pool.Prefix.Contains(a)
			})
			return otherSubnet || !q.SameLAN(link)
		}
		return false
	})
	preferences := []func(*Client) bool{
		func(c *Client) bool { return slices.Contains(c.Addresses, q.Want) }, // the server refuses the address to all others
		func(c *Client) bool { return c == own },
		func(c *Client) bool { return c.Space == here }, // the networks may have returned in the same order
		func(c *Client) bool { return c.Detached },
		func(*Client) bool { return true },
	}
	for _, preferred := range preferences {
		if at := slices.IndexFunc(idle, preferred); at >= 0 {
			return *idle[at]
		}
	}
	if q.SlotOrigin != "" && slot == nil {
		return Client{Origin: q.SlotOrigin, Space: here}
	}
	origin := here
	for n := 1; r.withOrigin(origin) != nil || handedOver(origin); n++ {
		origin = space.Leased(q.Pool.DHCP(), n)
	}
	return Client{Origin: origin, Space: here}
}

// oldestLocked returns the name whose record has not changed for the longest time. Generated names come first. t.mu is
// held.
func (t *Table) oldestLocked() string {
	oldest := map[bool]string{} // by whether the name is generated
	for name, r := range t.names {
		kind := generatedname.Match(name)
		if oldest[kind] == "" || r.Changed.Before(t.names[oldest[kind]].Changed) {
			oldest[kind] = name
		}
	}
	if oldest[true] != "" {
		return oldest[true]
	}
	return oldest[false]
}
