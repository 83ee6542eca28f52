package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/claims"
	"github.com/weftnet/weft/ipam/disk"
	"github.com/weftnet/weft/ipam/divided"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// records is this host's store. It has to carry out writes in the order of the calls, including
// those whose context ended.
type records = disk.Store

// Config holds the dependencies and settings of an IPAM.
type Config struct {
	Store records
	// Host returns the host's routes, its addresses, not masked, and its resolvers as prefixes
	// of one address. Automatic pools overlap none of them.
	Host func(context.Context) ([]netip.Prefix, error)
	// Addressed returns the host's addresses on a link. nil: it has none.
	Addressed func(ctx context.Context, link string) ([]netip.Prefix, error)
	// Holders returns the IDs of weft's networks that have exactly this subnet, in ascending
	// order.
	Holders func(netip.Prefix) (networkIDs []string)
	// Led: the leader of a swarm assigns the addresses of its networks (SCOPE=global). Otherwise,
	// each node does.
	Led bool
	// Vet asks the LAN of the network with this subnet whether somebody uses the address. The
	// error names the user. nil: no check.
	Vet func(ctx context.Context, pool netip.Prefix, a netip.Addr) error
	// Probe asks the LAN on a link whether a station uses an address. It serves networks of
	// other drivers, which Vet does not check. nil: no check.
	Probe func(ctx context.Context, link string, a netip.Addr) (station string, taken bool, err error)
	// Used returns a function that names the use of an address in weft's network with exactly
	// this subnet: an endpoint, or a setting of the network; "" for none. false: unknown.
	Used func(netip.Prefix) (by func(netip.Addr) string, ok bool)
	// Holds reports whether an endpoint has an address of weft's network with exactly this subnet, and the engine has not
	// begun to delete it. nil: none has.
	Holds func(context.Context, netip.Prefix, netip.Addr) bool
	// Lost returns the addresses of endpoints that have lost their link, in weft's networks with exactly
	// this subnet. nil: there are none.
	Lost func(netip.Prefix) map[netip.Addr]bool
	// Elsewhere returns a function that names the other host whose container has an address of
	// the network with exactly this subnet. It is called for many addresses with a pool locked,
	// so it must not wait. nil: there are no other hosts.
	Elsewhere func(netip.Prefix) func(netip.Addr) (host string, ok bool)
	// DHCP asks the DHCP servers of LANs. nil: DHCP is not available.
	DHCP leases.Servers
	// Pools has the ranges for automatic pools. An IP family without a range uses the defaults.
	Pools []options.Range
	// Shared is the cluster's store, for address spaces that its hosts share. nil: there is no
	// cluster.
	Shared interface {
		claims.Store
		feed
	}
	// Peers are the other hosts, for address spaces that they divide without a common store. nil:
	// there are none.
	Peers divided.Peers
	// Boot is a store that a reboot empties. nil: this process forgets at its end what belongs there.
	Boot records
	// HostID identifies this host in the cluster's store. HostName is for messages, and selects
	// this host's value of options that have one for each host.
	HostID, HostName string
	// History is how long the holders of an address are remembered; 0: not at all.
	History time.Duration
	Log     logrus.FieldLogger
}

// IPAM allocates pools and addresses. It is safe for concurrent use.
type IPAM struct {
	store     disk.Disk
	host      func(context.Context) ([]netip.Prefix, error)
	addressed func(context.Context, string) ([]netip.Prefix, error)
	holders   func(netip.Prefix) []string
	led       bool
	vet       func(context.Context, netip.Prefix, netip.Addr) error
	probe     func(context.Context, string, netip.Addr) (string, bool, error)
	used      func(netip.Prefix) (func(netip.Addr) string, bool)
	holds     func(context.Context, netip.Prefix, netip.Addr) bool
	lost      func(netip.Prefix) map[netip.Addr]bool
	far       func(netip.Prefix) func(netip.Addr) (string, bool)
	log       logrus.FieldLogger
	shared    *claims.Host
	known     atomic.Bool // this host's pools in shared spaces were read
	// unreadable has the errors of spaces with invalid records, which known leaves out. mu guards it.
	unreadable map[string]error
	feed       feed          // nil without a cluster
	asideTime  time.Duration // see the constant
	divided    *divided.Host
	divides    bool // there are hosts to divide spaces with
	dhcp       *leases.Host
	stray      map[space.Pool]*leases.Book // leases of deleted pools, to be released; guarded by the changes of atServer
	latest     space.Pool                  // the DHCP pool that was created last; guarded in the same way
	now        func() time.Time
	// When this process read the pools, and the addresses released just before.
	started time.Time
	left    map[string]map[netip.Addr]string

	history *history.History

	tellsNames atomic.Bool // the engine has sent a container's name
	nameless   sync.Once   // logs once that the engine sends no names

	changes [places]chan struct{} // each holds one token: the right to create and drop pools there
	given   []options.Range       // for automatic pools; an IP family may have none
	ula     netip.Prefix          // random, for the case that there is none on disk

	mu     sync.RWMutex
	pools  map[space.Pool]*pool
	loaded bool

	epoch epoch

	chores [places]chores
}

// New returns an IPAM without pools; Load reads them.
func New(c Config) (*IPAM, error) {
	if c.Store == nil || c.Host == nil || c.Log == nil || (c.Shared != nil || c.Peers != nil) && c.HostID == "" {
		return nil, errors.New("ipam: store, host and log are required, and with a cluster the host's ID")
	}
	i := &IPAM{
		store: disk.Disk{Store: c.Store}, host: c.Host, addressed: c.Addressed, holders: c.Holders, led: c.Led, vet: c.Vet, probe: c.Probe, used: c.Used, holds: c.Holds, lost: c.Lost, far: c.Elsewhere, log: c.Log, now: time.Now,
		history: history.New(c.History, c.Store), pools: map[space.Pool]*pool{}, given: c.Pools, ula: options.NewULA(),
		divides: c.Peers != nil,
	}
	if i.addressed == nil {
		i.addressed = func(context.Context, string) ([]netip.Prefix, error) { return nil, nil }
	}
	if c.Shared != nil {
		i.feed = c.Shared
	}
	i.divided = divided.New(divided.Config{
		ID: c.HostID, Name: c.HostName, Peers: c.Peers, Store: c.Store, Boot: c.Boot, Log: c.Log,
		Has:       func(k space.Pool) bool { return i.pool(k).open() },
		Auxiliary: func(k space.Pool, a netip.Addr) bool { by, _ := i.used(k.Prefix); return auxiliary(by, a) },
		Overlap: func(k space.Pool) (subnet netip.Prefix, ok bool) {
			if list := i.overlaps(k); len(list) > 0 {
				return list[0].Prefix, true
			}
			return subnet, false
		},
	})
	i.dhcp = leases.New(c.DHCP, c.Store, c.Log, i.clock, i.books)
	i.asideTime = asideTime
	i.shared = claims.NewHost(c.HostID, c.HostName, c.Shared, c.Store)
	for n := range i.chores {
		i.chores[n].wake, i.changes[n] = make(chan struct{}, 1), make(chan struct{}, 1)
	}
	return i, nil
}

// change takes the right to create and drop pools in a place, and holds it while waiting for that
// place. The caller returns it by calling the function.
func (i *IPAM) change(ctx context.Context, at place) (func(), error) {
	select {
	case i.changes[at] <- struct{}{}:
		return func() { <-i.changes[at] }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("another pool is still being written: %w", ctx.Err())
	}
}

// holder returns the network that has exactly this subnet; of several, the one with the lowest ID.
func (i *IPAM) holder(p netip.Prefix) (networkID string, ok bool) {
	if ids := i.holders(p); len(ids) > 0 {
		return ids[0], true
	}
	return "", false
}

func (i *IPAM) pool(k space.Pool) *pool {
	i.mu.RLock()
	defer i.mu.RUnlock()
	return i.pools[k]
}

// where returns the pools for whose keys so returns true.
func (i *IPAM) where(so func(space.Pool) bool) (list []*pool) {
	i.mu.RLock()
	defer i.mu.RUnlock()
	for k, p := range i.pools {
		if so(k) {
			list = append(list, p)
		}
	}
	return list
}

// every matches all pools.
func every(space.Pool) bool { return true }

func (i *IPAM) requestPool(ctx context.Context, r options.Request) (space.ID, error) {
	i.confirm(r.Pool)
	ctx, cancel := within(ctx, r.Pool)
	defer cancel()
	if err := i.reach(ctx, r.Pool); err != nil {
		return space.ID{}, fmt.Errorf("subnet %s in space %s: %w", r.Prefix, r.SpaceName(), err)
	}
	release, err := i.change(ctx, placeOf(r.Pool))
	if err != nil {
		return space.ID{}, err
	}
	defer release()
	if !r.Prefix.IsValid() {
		var routed bool
		if r.Prefix, routed, err = i.choosePool(ctx, r); err != nil {
			return space.ID{}, err
		}
		if err := i.addPool(ctx, r.ID, r.Options); err != nil {
			return r.ID, err
		}
		p := i.pool(r.Pool)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.Automatic, p.routed = true, routed
		return r.ID, nil
	}
	if p := i.pool(r.Pool); p != nil {
		// Finish a release that failed or is just coming in.
		if err := i.leave(ctx, p); err != nil {
			return space.ID{}, err
		}
		if i.pool(r.Pool) == p {
			return r.ID, i.again(ctx, p, r)
		}
	}
	if err := i.displace(ctx, r.Pool); err != nil {
		return space.ID{}, err
	}
	return r.ID, i.addPool(ctx, r.ID, r.Options)
}

// choosePool returns a subnet that overlaps no known pool and none of the host's networks. That
// includes pools of the global space, because a manager's tasks use their subnets. A route to a whole
// range of pools is a way out, for example through a VPN: the subnet may be in it if no other is free.
// Then routed is true.
func (i *IPAM) choosePool(ctx context.Context, r options.Request) (subnet netip.Prefix, routed bool, err error) {
	host, err := i.host(ctx)
	if err != nil {
		return subnet, false, fmt.Errorf("read the host's routes: %w", err)
	}
	ranges, err := i.ranges(ctx, r.V6)
	if err != nil {
		return subnet, false, err
	}
	var avoid, ways []netip.Prefix
	for _, p := range host {
		wide := func(r options.Range) bool { return p.Bits() <= r.Prefix.Bits() && p.Overlaps(r.Prefix) }
		switch {
		case p.Bits() == 0: // the default route overlaps everything
		case p == p.Masked() && slices.ContainsFunc(ranges, wide): // the host's addresses are not masked
			ways = append(ways, p)
		default:
			avoid = append(avoid, p.Masked())
		}
	}
	for _, p := range i.where(every) {
		avoid = append(avoid, p.Prefix)
	}
	subnet, err = options.Choose(ranges, r.Bits, slices.Concat(avoid, ways))
	if err == nil || len(ways) == 0 {
		return subnet, false, err
	}
	if subnet, err = options.Choose(ranges, r.Bits, avoid); err == nil {
		way := ways[slices.IndexFunc(ways, subnet.Overlaps)] // otherwise, it had been free before
		i.log.Warnf("subnet %s: chosen although the host has a route to %s, because no other is free; if stations there have these addresses, set --subnet", subnet, way)
	}
	return subnet, true, err
}

// ranges returns the ranges for automatic pools of one IP family. The default for IPv6 is this
// host's ULA prefix, which is created once.
func (i *IPAM) ranges(ctx context.Context, v6 bool) (list []options.Range, err error) {
	for _, r := range i.given {
		if r.Prefix.Addr().Is6() == v6 {
			list = append(list, r)
		}
	}
	switch {
	case len(list) > 0:
		return list, nil
	case !v6:
		return options.DefaultPools4, nil
	}
	ula, err := i.store.ULA(ctx, i.ula)
	return []options.Range{{Prefix: ula, Size: options.ULASize}}, err
}

// overlaps returns the other pools of the same space that overlap k.
func (i *IPAM) overlaps(k space.Pool) []*pool {
	return i.where(func(o space.Pool) bool {
		return o.Space == k.Space && o.Prefix != k.Prefix && o.Prefix.Overlaps(k.Prefix)
	})
}

// short returns an ID as docker network ls prints it.
func short(id string) string { return id[:min(len(id), 12)] }

// addPool writes the record of a new pool. The caller holds changes.
func (i *IPAM) addPool(ctx context.Context, id space.ID, o options.Pool) error {
	p := i.newPool(networks.New(id, o))
	err := i.authority(id.Pool).keep(ctx, &p.Terms, store.Batch{})
	switch {
	case errors.Is(err, store.ErrUncertain):
		// The engine takes this for a refusal and will not release the pool.
		p.releasing, p.closed = true, true
		i.later(cleanup{pool: p})
	case err != nil:
		return err
	}
	i.mu.Lock()
	i.pools[id.Pool] = p
	i.mu.Unlock()
	if err == nil && (id.Shared() || id.Divided()) {
		p.mu.Lock()
		p.Rule(p.Rules()) // adds the reservations of the other hosts
		p.mu.Unlock()
	}
	if err == nil && id.Shared() {
		i.fill(ctx, p)
	}
	if err == nil && id.Divided() { // this host has the network by now, as it tells others meanwhile
		p.blocks.First(ctx, id.Sub)
	}
	return err
}

// drop deletes a pool with all its addresses: the engine does not release those that are left. The
// caller holds changes. It may be repeated. In a shared space, p may be a pool that this host does
// not have; its claims there are deleted.
func (i *IPAM) drop(ctx context.Context, p *pool) error {
	if have := i.pool(p.Pool); have != p && (have != nil || !p.Shared()) {
		return nil
	}
	p.mu.Lock()
	p.closed = true
	var wait []*busy
	for _, b := range p.busy {
		if !b.queued {
			wait = append(wait, b)
		}
	}
	p.mu.Unlock()
	for _, b := range wait {
		select {
		case <-b.done:
		case <-ctx.Done():
			return fmt.Errorf("release pool %s: an address is still being written: %w", p.Prefix, ctx.Err())
		}
	}
	end := i.now()
	if err := i.authority(p.Pool).giveBack(ctx, p, netip.Addr{}, store.Batch{}); err != nil {
		return err
	}
	i.history.EndPool(p.Space, p.Prefix, end)
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.pools, p.Pool)
	return nil
}

// find returns the pool of an ID. If the pool is unknown, because its record was lost or the plugin
// was reinstalled, it is restored unless another one conflicts. The engine never repeats
// RequestPool for existing networks, so it could not start their containers otherwise.
func (i *IPAM) find(ctx context.Context, id space.ID) (*pool, error) {
	if p := i.pool(id.Pool); p.open() && !p.lacks(id) {
		return p, nil
	}
	release, err := i.change(ctx, placeOf(id.Pool))
	if err != nil {
		return nil, err
	}
	defer release()
	p := i.pool(id.Pool)
	if p.open() {
		return p, i.join(ctx, p, id)
	}
	if p != nil {
		if err := i.drop(ctx, p); err != nil {
			return nil, err
		}
	}
	if o := i.overlaps(id.Pool); o != nil {
		return nil, fmt.Errorf("unknown pool %s: %w", id, i.inUse(id.Prefix, o[0]))
	}
	if err := i.addPool(ctx, id, options.Default()); err != nil {
		return nil, err
	}
	i.log.WithField("pool", id.String()).Warn("restored an unknown pool without its options and its containers' addresses; `weft network restore` brings them back")
	p = i.pool(id.Pool)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.found = true
	return p, nil
}
