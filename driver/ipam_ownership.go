package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// A host that boots alone gives its containers their previous addresses of a divided space, and on an overlay also new
// ones. After a forced takeover, or with a disk from a backup, another host may own these by now. The IPAM finds that out
// when the hosts meet.

const (
	// provisionalTimestamp is the timestamp of an endpoint while it is unknown who owns its address. It is the oldest
	// one, so that the owner's container wins on all hosts.
	provisionalTimestamp = 1
	// firstOwnershipRetry is the first pause after a failure. It doubles up to the period of repair.
	firstOwnershipRetry = 250 * time.Millisecond
)

// errNotAttached means that the engine has not finished with the interface. Deleting it would fail the container's
// start, and the engine would remove the network from the container.
//
// Upstream: Docker 29.0.0, 29.7.2 (not 28.5.2): daemon/container_operations.go, connectToNetwork.
var errNotAttached = errors.New("its interface is not in a container yet")

// ownership says whose the addresses of an endpoint are. The zero value means this host's.
type ownership struct {
	unconfirmed bool
	lost        netip.Addr // lost is an address that the host newOwner owns.
	newOwner    string
}

// OnlyOverlays reports whether a tenant has a subnet of a shared space on an overlay, and on no other kind of network.
// Timestamps then decide which container gets the traffic for an address. Switches and routers know no timestamps.
func (d *Driver) OnlyOverlays(tenant string, subnet netip.Prefix) (found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networksOfLocked(tenant) {
		for _, s := range n.rec.Subnets {
			if n.deleting || s.Pool != subnet {
				continue
			}
			if !n.sharesAddressesLocked() || !s.Shared() {
				return false
			}
			found = true
		}
	}
	return found
}

// ownershipOfLocked queries the IPAM about the addresses of an endpoint.
// The caller holds n.mu.
func (d *Driver) ownershipOfLocked(n *network, rec record.Endpoint) (o ownership) {
	for _, a := range rec.Addrs {
		s, _ := n.rec.Subnet(a.Addr())
		newOwner, unconfirmed := d.ipam.Ownership(n.scopeLocked(), s.Pool, a.Addr())
		if newOwner != "" {
			return ownership{lost: a.Addr(), newOwner: newOwner}
		}
		o.unconfirmed = o.unconfirmed || unconfirmed
	}
	return o
}

// timestampForLocked returns the timestamp of a new endpoint.
// The caller holds n.mu.
func (d *Driver) timestampForLocked(n *network, rec record.Endpoint) uint64 {
	if d.ownershipOfLocked(n, rec) != (ownership{}) {
		return provisionalTimestamp
	}
	return d.cluster.Timestamp()
}

// OwnershipChanged makes [Driver.FollowOwnership] check all endpoints. It does not block.
func (d *Driver) OwnershipChanged() { supervise.Wake(d.ownershipDue) }

// recheckOwnershipLocked catches a change of ownership since the request for an endpoint's address.
// The caller holds e.mu.
func (d *Driver) recheckOwnershipLocked(n *network, e *endpoint) {
	o := d.ownershipOfLocked(n, e.rec)
	if o.lost.IsValid() || o.confirms(e.rec) {
		d.OwnershipChanged()
	}
}

// confirms reports whether a provisional endpoint has turned out to have addresses of this host.
func (o ownership) confirms(rec record.Endpoint) bool {
	return o == ownership{} && rec.Timestamp == provisionalTimestamp
}

// FollowOwnership cuts off the containers whose addresses belong to another host, and confirms the others, until ctx
// ends.
func (d *Driver) FollowOwnership(ctx context.Context) error {
	pause := firstOwnershipRetry
	for {
		var retry <-chan time.Time
		if err := d.applyAllOwnership(ctx); err != nil {
			retry = time.After(pause)
			if pause == period {
				d.log.WithError(err).Warn("could not apply a change of this host's address blocks")
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-d.ownershipDue:
			pause = firstOwnershipRetry
		case <-retry:
			pause = min(2*pause, period)
		}
	}
}

func (d *Driver) applyAllOwnership(ctx context.Context) (failed error) {
	ctx, cancel := context.WithTimeout(ctx, passTime)
	defer cancel()
	var all []record.Endpoint
	d.mu.Lock()
	for _, n := range d.networks {
		all = append(all, n.holdingLocked()...)
	}
	d.mu.Unlock()
	for _, rec := range all {
		if err := d.applyOwnership(ctx, rec.Network, rec.ID); err != nil {
			failed = join(failed, fmt.Errorf("endpoint %s: %w", record.Short(rec.ID), err))
		}
	}
	return failed
}

// applyOwnership cuts off or confirms one endpoint, if either is due.
func (d *Driver) applyOwnership(ctx context.Context, networkID, endpointID string) error {
	var o ownership
	var lan string
	err := d.withEndpointIfAny(networkID, endpointID, func(n *network, e *endpoint) error {
		if !e.holdsLocked() {
			return nil
		}
		o = d.ownershipOfLocked(n, e.rec)
		lan = n.probeLinkLocked()
		switch {
		case o.lost.IsValid():
			return d.cutOffLocked(ctx, n, e, o)
		case o.confirms(e.rec):
			return d.confirmEndpointLocked(ctx, n, e)
		}
		return nil
	})
	if err != nil || !o.lost.IsValid() {
		return err
	}
	d.updateSiblings(ctx, d.sandboxOf(networkID, endpointID))
	if lan != "" {
		// The owner's container has the same MAC address. Its reply shows the switches where that is.
		_, _, _ = d.lan.Probe(ctx, lan, o.lost)
	}
	return nil
}

// confirmEndpointLocked replaces a provisional timestamp, which would lose against the last advertisement of a dead
// host.
// The caller holds e.mu.
func (d *Driver) confirmEndpointLocked(ctx context.Context, n *network, e *endpoint) error {
	rec := e.rec
	rec.Timestamp = d.cluster.Timestamp()
	if err := d.saveEndpointLocked(ctx, e, rec); err != nil {
		return err
	}
	d.advertiseEndpoint(n, e)
	return nil
}

// cutOffLocked deletes the container's interface. From then on, the endpoint is like any other that has lost its link,
// also for the next process. A rule would not do: the host's firewall does not see the frames of a sub-interface.
// The caller holds e.mu.
func (d *Driver) cutOffLocked(ctx context.Context, n *network, e *endpoint, o ownership) error {
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return err
	}
	if n.place(have, e.rec) == onHost {
		return errNotAttached
	}
	if n.traits.Parent {
		if err := d.removeSubInterface(ctx, n.rec.Parent(), o.lost); err != nil {
			return err
		}
	}
	objects := d.endpointStateLocked(n, e).Without(datapath.State{})
	err = d.removeAny(ctx, objects)
	if err != nil && !n.traits.Parent { // The veth pair may still exist. Repair removes what a sub-interface leaves.
		return err
	}
	wanted{n: n, e: e}.logLocked(d).Warnf("cut off: its address %s belongs to host %s now; restart the container", o.lost, o.newOwner)
	d.mu.Lock()
	e.loseLinkLocked()
	d.mu.Unlock()
	d.advertiseEndpoint(n, e)
	d.updateHostAccess(ctx, n)
	return join(err, d.saveEndpointLocked(ctx, e, e.rec))
}
