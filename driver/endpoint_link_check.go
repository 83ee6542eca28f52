package driver

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// From Join to Leave, a sub-interface is in its container and not visible on the host. If the engine ends the container
// while the plugin is stopped, it moves the sub-interface back to the host, where abandonedEndpoints finds it. If the
// engine itself died, the sub-interface vanishes with its namespace. So the first reconciliations after a start search
// the containers.

// searchTime limits the search for sub-interfaces in containers, because a reconciliation has other work too. The
// search takes 0.3 ms per container.
const searchTime = 5 * time.Second

// searchTimeAtStart limits the search for which calls wait. Without it, a container that starts at once would find its
// address held by its former endpoint.
const searchTimeAtStart = time.Second

// unconfirmedLocked reports whether the endpoint was in a container when the previous process ended, and the engine has
// made no call for it since.
// The caller holds d.mu.
func (e *endpoint) unconfirmedLocked() bool {
	return e.loaded && e.rec.Joined && !e.joined && !e.rec.Left && !e.deleting && !e.linkLost
}

// findLostLinks returns the names of sub-interfaces that are in no namespace. If the search fails, it returns none, and
// the next reconciliation searches again: an endpoint counts as up until its link is known to be gone. After one
// successful search besides that of its start, this process does not search again.
func (d *Driver) findLostLinks(ctx context.Context, limit time.Duration) map[string]bool {
	if d.searchedLinks.Load() {
		return nil
	}
	var all []record.Endpoint
	unconfirmed := false
	d.mu.Lock()
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			if n.traits.Parent {
				all = append(all, e.rec)
				unconfirmed = unconfirmed || e.unconfirmedLocked()
			}
		}
	}
	d.mu.Unlock()
	if !unconfirmed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var gone map[string]bool
	var found []datapath.Sub
	for range 2 { // Search twice: a sub-interface can be missed while it moves between namespaces.
		subs, err := d.kernel.AllSubInterfaces(ctx)
		found = append(found, subs...)
		if err == nil {
			gone, err = record.LostLinks(all, found)
		}
		if err != nil {
			if !d.loggedSearchFailure.Swap(true) {
				d.log.WithError(err).Info("cannot tell yet which sub-interfaces are in containers; assuming that none is gone")
			}
			return nil
		}
	}
	return gone
}

// lostEndpoints returns the endpoints whose sub-interface is in no namespace, unless the engine has made a call for
// them since the search.
func (p *pass) lostEndpoints(have datapath.State) (list []wanted) {
	p.d.mu.Lock()
	defer p.d.mu.Unlock()
	for _, n := range p.d.networks {
		for _, e := range n.endpoints {
			if p.nowhere[record.PeerEnd(e.rec.ID)] && e.unconfirmedLocked() && !n.deleting && n.place(have, e.rec) == inContainer {
				list = append(list, wanted{n: n, e: e})
			}
		}
	}
	return list
}

// loseLinkLocked notes that the endpoint's link is gone. Every start of the plugin detects a missing veth pair again.
// It cannot detect a missing sub-interface once another container has its address, so that endpoint's record is stored
// as after Leave: without published ports, and to be deleted.
// The caller holds e.mu and d.mu.
func (e *endpoint) loseLinkLocked() {
	e.linkLost = true
	if e.rec.Joined {
		e.setLocked(recordAfterLeave(e.rec))
		e.unsaved = true
	}
}

// addLoadedEndpoint adds a stored endpoint to a network that is being loaded; the caller adds the oldest first. If an
// older endpoint on a parent has one of the same addresses, the older endpoint had lost its sub-interface, and the loss
// was not stored. A search would mistake the newer container's interface for the older container's.
func (d *Driver) addLoadedEndpoint(n *network, rec record.Endpoint) {
	e := &endpoint{rec: rec, created: clock.FromDate(rec.Created, d.started), loaded: true, sandbox: rec.Sandbox}
	for _, a := range rec.Addrs {
		older := n.holders[a.Addr().String()]
		if older == nil || !older.rec.Joined || !older.rec.Created.Before(rec.Created) {
			continue
		}
		wanted{n: n, e: older}.logLocked(d).Warnf("its link is gone: endpoint %s has its address %s", record.Short(rec.ID), a.Addr())
		older.loseLinkLocked()
	}
	n.addLocked(e)
}

// creationDate returns the date for a new endpoint's record. Even if the date was set back, addLoadedEndpoint must find
// it later than those of endpoints that have lost their links, whose addresses it may have.
func (d *Driver) creationDate(n *network) time.Time {
	if !n.traits.Parent {
		return d.now().UTC()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var earlier []time.Time
	for _, e := range n.endpoints {
		if e.linkLost || e.rec.Left {
			earlier = append(earlier, e.rec.Created)
		}
	}
	return clock.NotBefore(d.now(), earlier...)
}

// maxSearches limits the searches for one sub-interface. A search can fail while other containers start or stop.
const maxSearches = 5

// checkInContainer returns plugin.ErrInterfaceGone if the link of an endpoint that is being restored is in no container.
// The engine's list of containers is a moment old, and the engine never deletes an endpoint twice. The endpoint must be
// in the table already, so that the engine's calls find it if the container stops after this check.
func (d *Driver) checkInContainer(ctx context.Context, n *network, rec record.Endpoint) error {
	// Search the containers before the host: the engine may move the sub-interface back to the host meanwhile.
	if n.traits.Parent && d.subInterfaceVanished(ctx, rec) {
		return plugin.ErrInterfaceGone
	}
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return err
	}
	if n.place(have, rec) != inContainer {
		return plugin.ErrInterfaceGone
	}
	return nil
}

// subInterfaceVanished reports whether no namespace has a macvlan or ipvlan interface with the endpoint's MAC address or
// one of its IP addresses. It returns false if the kernel cannot tell. Unlike findLostLinks, it ignores interfaces that
// match no endpoint: those of the other running containers have no record yet.
func (d *Driver) subInterfaceVanished(ctx context.Context, rec record.Endpoint) bool {
	if rec.MAC == (datapath.MAC{}) && len(rec.Addrs) == 0 {
		return false // Without a MAC or IP address, nothing identifies the sub-interface.
	}
	matches := func(s datapath.Sub) bool {
		return s.MAC == rec.MAC || slices.ContainsFunc(rec.Addrs, func(a netip.Prefix) bool { return slices.Contains(s.Addrs, a.Addr()) })
	}
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	misses := 0
	for range maxSearches {
		found, err := d.kernel.AllSubInterfaces(ctx)
		if err != nil {
			continue
		}
		if slices.ContainsFunc(found, matches) {
			return false
		}
		misses++
		if misses == 2 { // One search can miss a sub-interface that moves between namespaces.
			return true
		}
	}
	return false
}
