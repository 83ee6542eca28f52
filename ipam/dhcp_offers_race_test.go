package ipam

import (
	"bytes"
	"runtime/debug"
	"testing"

	"github.com/weftnet/weft/ipam/leases"
)

// poolWithLockHooks lets a test act where another goroutine could: just before a lease table takes its pool's lock, and
// just after it releases the lock.
type poolWithLockHooks struct {
	leases.Pool
	beforeLock, afterUnlock func()
}

func (p poolWithLockHooks) Lock() {
	p.beforeLock()
	p.Pool.Lock()
}

func (p poolWithLockHooks) Unlock() {
	p.Pool.Unlock()
	p.afterUnlock()
}

// beforeOfferLookup calls f once, just before [IPAM.holdOffer] next reads a lease table.
func beforeOfferLookup(table *leases.Table, f func()) {
	table.Pool = poolWithLockHooks{Pool: table.Pool, beforeLock: onceInHoldOffer(table, f), afterUnlock: func() {}}
}

// afterOfferLookup calls f once, just after [IPAM.holdOffer] next reads a lease table.
func afterOfferLookup(table *leases.Table, f func()) {
	table.Pool = poolWithLockHooks{Pool: table.Pool, beforeLock: func() {}, afterUnlock: onceInHoldOffer(table, f)}
}

// onceInHoldOffer returns a hook that removes itself from a lease table and calls f. It skips the lookups that a request
// makes before [IPAM.holdOffer], however many there are.
func onceInHoldOffer(table *leases.Table, f func()) func() {
	plain := table.Pool
	return func() {
		if bytes.Contains(debug.Stack(), []byte(".holdOffer(")) {
			table.Pool = plain
			f()
		}
	}
}

// The server offers one address to two containers. One gets it, and stops just after the other has found it taken. The
// address then has no lease, like a gateway, but the server must not withhold it.
func TestOfferIsNotDeclinedIfContainerWithAddressStops(t *testing.T) {
	l := newDHCPHost(t, nil)
	table := l.only().leases
	afterOfferLookup(table, func() {
		l.startContainer("", "", firstLeased)
		beforeOfferLookup(table, func() { l.stopContainers(firstLeased) })
	})
	l.startContainer("", "", secondLeased)
	if l.server.declined > 0 || l.server.released != 1 {
		t.Errorf("%d declined and %d released, want 0 and 1", l.server.declined, l.server.released)
	}
	l.startContainer("", "", firstLeased)
}

// A server that has lost its leases offers the address of another network's container. That container stops just after
// the request has found its lease, so the address is free.
func TestOfferIsAcceptedIfAnotherNetworksContainerStops(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("", "", firstLeased)
	second, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan0"})
	if err != nil || second == leasedPool {
		t.Fatal(second, err)
	}
	clear(l.server.leases)
	afterOfferLookup(l.only().leases, func() { l.stopContainers(firstLeased) })
	if got, want := l.addressFor(second, "", ""), firstLeased+"/24"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if l.server.declined > 0 || l.server.released != 1 {
		t.Errorf("%d declined and %d released, want 0 and 1", l.server.declined, l.server.released)
	}
}
