package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/ipam/claims"
	"github.com/weftnet/weft/ipam/disk"
	"github.com/weftnet/weft/ipam/divided"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
	"github.com/weftnet/weft/ipam/stock"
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
	// Led means that the leader of a swarm assigns the addresses of its networks (SCOPE=global). Otherwise, each node
	// does.
	Led bool
	// CheckFree probes the LAN of the network with this subnet, and returns an error that names the user of the address, if
	// any. nil: no check.
	CheckFree func(ctx context.Context, pool netip.Prefix, a netip.Addr) error
	// Probe checks whether a device on the LAN of a link uses an address. It serves networks of other drivers, which
	// CheckFree does not check. nil: no check.
	Probe func(ctx context.Context, link string, a netip.Addr) (station string, taken bool, err error)
	// Used returns a function that names the use of an address in weft's network with exactly
	// this subnet: an endpoint, or a setting of the network; "" for none. false: unknown.
	Used func(netip.Prefix) (by func(netip.Addr) string, ok bool)
	// Holds reports whether an endpoint has an address of weft's network with exactly this subnet, and the engine has
	// not begun to delete it. nil: none has.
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
	// State is the directory with the sockets and tokens of address servers. Label passes on labels that came late.
	State string
	Label stock.Labeler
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
	// Boot is a store that a reboot empties. If it is nil, that state is lost when the process ends.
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
	checkFree func(context.Context, netip.Prefix, netip.Addr) error
	probe     func(context.Context, string, netip.Addr) (string, bool, error)
	used      func(netip.Prefix) (func(netip.Addr) string, bool)
	holds     func(context.Context, netip.Prefix, netip.Addr) bool
	lost      func(netip.Prefix) map[netip.Addr]bool
	remote    func(netip.Prefix) func(netip.Addr) (string, bool)
	log       logrus.FieldLogger
	shared    *claims.Host
	known     atomic.Bool // this host's pools in shared spaces were read
	// unreadable has the errors of spaces with invalid records, which known leaves out. mu guards it.
	unreadable  map[string]error
	feed        feed          // nil without a cluster
	auxWaitTime time.Duration // the constant of that name; tests shorten it
	sharedTime  time.Duration // the constant of that name; tests with a real etcd lengthen it
	divided     *divided.Host
	divides     bool // this host has peers, so shared spaces are divided
	dhcp        *leases.Host
	stocks      *stock.Host
	stray       map[space.Pool]*leases.Book // leases of deleted pools, to be released; guarded by the changes of atServer
	latest      space.Pool                  // the DHCP pool created last; guarded in the same way
	now         func() time.Time
	// When this process read the pools, and the addresses released just before.
	started time.Time
	left    map[string]map[netip.Addr]string

	history *history.History

	engineSendsNames atomic.Bool // the engine has sent a container's name
	warnNoNames      sync.Once   // logs once that the engine sends no names

	changes [places]chan struct{} // each holds one token: the right to create and drop pools there
	given   []options.Range       // for automatic pools; an IP family may have none
	ula     netip.Prefix          // random, for the case that there is none on disk

	mu     sync.RWMutex
	pools  map[space.Pool]*pool
	loaded bool

	epoch epoch

	cleanups [places]cleanupQueue
}

// New returns an IPAM without pools; Load reads them.
func New(c Config) (*IPAM, error) {
	if c.Store == nil || c.Host == nil || c.Log == nil || (c.Shared != nil || c.Peers != nil) && c.HostID == "" {
		return nil, errors.New("ipam: store, host and log are required, and with a cluster the host's ID")
	}
	i := &IPAM{
		store: disk.Disk{Store: c.Store}, host: c.Host, addressed: c.Addressed, holders: c.Holders, led: c.Led, checkFree: c.CheckFree, probe: c.Probe, used: c.Used, holds: c.Holds, lost: c.Lost, remote: c.Elsewhere, log: c.Log, now: time.Now,
		history: history.New(c.History, c.Store), pools: map[space.Pool]*pool{}, given: c.Pools, ula: options.NewULA(),
		divides: c.Peers != nil,
	}
	if i.addressed == nil {
		i.addressed = func(context.Context, string) ([]netip.Prefix, error) { return nil, nil }
	}
	if i.remote == nil {
		i.remote = func(netip.Prefix) func(netip.Addr) (string, bool) { return nil }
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
	i.stocks = &stock.Host{
		ID: c.HostID, Name: c.HostName, Dir: c.State, CallTime: stock.CallTime, TendTime: stock.TendTime, Disk: c.Store, Label: c.Label, Now: i.clock, Log: c.Log, Wake: make(chan struct{}, 1),
	}
	i.auxWaitTime = auxWaitTime
	i.sharedTime = sharedTime
	i.shared = claims.NewHost(c.HostID, c.HostName, c.Shared, c.Store)
	for n := range i.cleanups {
		i.cleanups[n].wake, i.changes[n] = make(chan struct{}, 1), make(chan struct{}, 1)
	}
	return i, nil
}

// lockChanges takes the changes lock of a place, which serializes creating and dropping pools there. It returns the
// function that unlocks it, or an error if ctx ends first.
func (i *IPAM) lockChanges(ctx context.Context, at place) (func(), error) {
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

// poolsWhere returns the pools for whose keys match returns true.
func (i *IPAM) poolsWhere(match func(space.Pool) bool) (list []*pool) {
	i.mu.RLock()
	defer i.mu.RUnlock()
	for k, p := range i.pools {
		if match(k) {
			list = append(list, p)
		}
	}
	return list
}

// every matches all pools.
func every(space.Pool) bool { return true }
