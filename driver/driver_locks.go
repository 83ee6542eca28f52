package driver

import (
	"errors"
	"fmt"
	"sync"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/record"
)

// networkRecord returns the record of a network, unless it is being deleted.
func (d *Driver) networkRecord(id string) (rec record.Network, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.networks[id]
	if n == nil || n.deleting {
		return rec, false
	}
	return n.rec, true
}

// find returns the network with the ID, locked for reading, and the function that unlocks it. The network is nil if it
// does not exist.
func (d *Driver) find(id string) (n *network, unlock func()) {
	return d.findBy(id, (*sync.RWMutex).RLocker)
}

// findExclusive is find for a change of all endpoints: it locks the network for writing.
func (d *Driver) findExclusive(id string) (n *network, unlock func()) {
	return d.findBy(id, func(mu *sync.RWMutex) sync.Locker { return mu })
}

// lookup returns the network with the ID, not locked, or nil.
func (d *Driver) lookup(id string) *network {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.networks[id]
}

// findBy looks up a network and takes the lock that locker selects.
func (d *Driver) findBy(id string, locker func(*sync.RWMutex) sync.Locker) (*network, func()) {
	if n := d.lookup(id); n != nil {
		if lock := locker(&n.mu); d.lockNetwork(n, lock) {
			return n, lock.Unlock
		}
	}
	return nil, func() {}
}

// lockNetwork takes lock, which is n.mu for reading or for writing. If the network was deleted meanwhile, it unlocks
// it again and returns false.
func (d *Driver) lockNetwork(n *network, lock sync.Locker) bool {
	lock.Lock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.networks[n.rec.ID] != n || n.deleting {
		lock.Unlock()
		return false
	}
	return true
}

// lockEndpointLocked returns the endpoint with the ID, locked, or nil.
// The caller holds n.mu.
func (d *Driver) lockEndpointLocked(n *network, id string) *endpoint {
	e := d.lookupEndpoint(n, id)
	if e == nil {
		return nil
	}
	e.mu.Lock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if n.endpoints[id] != e || e.deleting {
		e.mu.Unlock()
		return nil
	}
	return e
}

// lookupEndpoint returns the endpoint with the ID, not locked, or nil.
func (d *Driver) lookupEndpoint(n *network, id string) *endpoint {
	d.mu.Lock()
	defer d.mu.Unlock()
	return n.endpoints[id]
}

// errUnknown is wrapped if a call needs a network or endpoint that does not exist.
var errUnknown = errors.New("is not known")

func unknownNetwork(id string) error {
	return fmt.Errorf("network %s %w to this plugin; run `weft network restore` on the host", record.Short(id), errUnknown)
}

// withEndpoint runs f with the endpoint locked. The endpoint must exist.
func (d *Driver) withEndpoint(networkID, endpointID string, f func(*network, *endpoint) error) error {
	if err := request.CheckIDs(networkID, endpointID); err != nil {
		return err
	}
	n := d.lookup(networkID)
	if n == nil {
		return unknownNetwork(networkID)
	}
	return d.withEndpointOf(n, endpointID, f)
}

// withEndpointOf is withEndpoint for a network that the caller has looked up, and not locked.
func (d *Driver) withEndpointOf(n *network, endpointID string, f func(*network, *endpoint) error) error {
	if !d.lockNetwork(n, n.mu.RLocker()) {
		return unknownNetwork(n.id)
	}
	defer n.mu.RUnlock()
	e := d.lockEndpointLocked(n, endpointID)
	if e == nil {
		return fmt.Errorf("endpoint %s %w on network %s; disconnect and reconnect the container", record.Short(endpointID), errUnknown, record.Short(n.id))
	}
	defer e.mu.Unlock()
	return f(n, e)
}

// withEndpointIfAny is withEndpoint for calls that undo something: a missing network or endpoint is not an error.
func (d *Driver) withEndpointIfAny(networkID, endpointID string, f func(*network, *endpoint) error) error {
	err := d.withEndpoint(networkID, endpointID, f)
	if errors.Is(err, errUnknown) {
		return nil
	}
	return err
}
