package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/space"
)

// CreateNetwork names a network's subnets, but neither their pools nor the IPAM options. So a new network belongs to
// the tenant whose pool with that subnet is waiting for a network, and tenants take turns so that there is only one.
const (
	// networkWait is how long a pool waits for its network. The wait ends this way if the network has another driver
	// and no container.
	networkWait = 2 * time.Minute
	// turnWait limits how long RequestPool waits for another tenant's network, and turnPoll is how often it looks.
	turnWait = 5 * time.Second
	turnPoll = 10 * time.Millisecond
)

// poolGrant describes the last response to RequestPool for a pool.
type poolGrant struct {
	at     time.Time // zero until the response is due; for a pool read from a record, the start of this process
	before []string  // the tenant's networks that had the subnet then
}

// takeTurn delays the response to RequestPool while another tenant's pool with the subnet waits for its network. Then
// it starts the wait of pool k.
func (i *IPAM) takeTurn(ctx context.Context, k space.Pool) {
	_, restored := allocation.TenantFrom(ctx)
	ctx, cancel := withResponseMargin(ctx)
	defer cancel()
	end := time.Now().Add(turnWait)
	for {
		force := restored || ctx.Err() != nil || time.Now().After(end)
		if i.tryTurn(k, force) {
			return
		}
		supervise.Sleep(ctx, turnPoll)
	}
}

// tryTurn starts the wait of pool k for its network. Without force, it returns false if another tenant's pool waits.
func (i *IPAM) tryTurn(k space.Pool, force bool) bool {
	p := i.pool(k)
	if p == nil || k.Global() {
		return true
	}
	i.turn.Lock()
	defer i.turn.Unlock()
	for _, other := range i.poolsOfAllTenants(k.Prefix) {
		if !force && other.Tenant() != k.Tenant() && i.awaitsNetwork(other) {
			return false
		}
	}
	before := i.driver.NetworksWith(k.Tenant(), k.Prefix)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.grant = poolGrant{at: i.now(), before: before}
	return true
}

// endWait notes that a container has got an address from the pool, so its network exists, whatever the driver. If
// several networks share the pool, another may still be on its way.
func (p *pool) endWait() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.grant.at.IsZero() && len(p.Ranges()) == 1 {
		p.grant = poolGrant{}
	}
}

// awaitsNetwork reports whether the engine may be about to create a network with a pool. Counting networks is not
// enough: the engine releases a pool before it deletes the network, so the driver may still have the previous one.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/network.go, delete.
func (i *IPAM) awaitsNetwork(p *pool) bool {
	p.mu.Lock()
	grant, closed := p.grant, p.closed
	p.mu.Unlock()
	if closed || i.now().Sub(grant.at) > networkWait {
		return false
	}
	isNew := func(id string) bool { return !slices.Contains(grant.before, id) }
	holders := i.driver.NetworksWith(p.Tenant(), p.Prefix)
	return !slices.ContainsFunc(holders, isNew) || i.unmatched(p.Pool) < 0
}

// poolsOfAllTenants returns the pools with a subnet, except those of a swarm's leader.
func (i *IPAM) poolsOfAllTenants(subnet netip.Prefix) []*pool {
	return i.poolsWhere(func(k space.Pool) bool { return k.Prefix == subnet && !k.Global() })
}

// TenantOfNewNetwork returns the tenant of the network that the engine is creating with a subnet, or "" if it has none.
// It returns an error if that is not certain. addressSpace is as the engine names it to the driver.
func (i *IPAM) TenantOfNewNetwork(ctx context.Context, addressSpace string, subnet netip.Prefix) (string, error) {
	if addressSpace != space.Local { // the pool belongs to another IPAM driver, or to a swarm
		return "", nil
	}
	if i.feed != nil && !i.known.Load() && !slices.ContainsFunc(i.poolsOfAllTenants(subnet), i.awaitsNetwork) {
		// The plugin has restarted since RequestPool, and the pool may be in etcd.
		if err := i.loadShared(ctx); err != nil {
			return "", fmt.Errorf("subnet %s: find its pool: %w", subnet, err)
		}
	}
	all := map[string]bool{}
	waiting := map[string]bool{}
	for _, p := range i.poolsOfAllTenants(subnet) {
		all[p.Tenant()] = true
		if i.awaitsNetwork(p) {
			waiting[p.Tenant()] = true
		}
	}
	if len(waiting) == 0 {
		waiting = all
	}
	if len(waiting) > 1 {
		return "", fmt.Errorf("subnet %s: several tenants have just requested it, and Docker does not say whose network this is; "+
			"create it again; if a network with another driver has the subnet, wait %.0f minutes first", subnet, networkWait.Minutes())
	}
	for name := range waiting {
		return name, nil
	}
	return "", nil
}
