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
	"go4.org/netipx"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/internal/dhcpclients"
	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/internal/prefetch"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/internal/recordtable"
	"github.com/weftnet/weft/ipam/internal/savedbindings"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// recordStore is this host's store. It has to carry out writes in the order of the calls, including
// those whose context ended.
type recordStore = records.Store

// Config holds the dependencies and settings of an IPAM. The dependencies are required unless they say otherwise.
type Config struct {
	Store  recordStore
	Driver Driver
	// Host returns the host's routes, its addresses with their host bits, and its DNS resolvers as single-address
	// prefixes. Automatic pools overlap none of them.
	Host func(context.Context) ([]netip.Prefix, error)
	// Addressed returns the host's addresses on a link.
	Addressed func(ctx context.Context, link string) ([]netip.Prefix, error)
	// LANInterface returns the interface of the LAN with one of the subnets, or without subnets that of the default route.
	LANInterface func(ctx context.Context, subnets ...netip.Prefix) (string, error)
	// LeaderAssigns means that the leader of a swarm assigns the addresses of its networks (SCOPE=global). Otherwise,
	// each node does.
	LeaderAssigns bool
	// Probe checks whether a device on the LAN of a link uses an address. It serves networks of other drivers, which
	// the driver's CheckFree does not check.
	Probe func(ctx context.Context, link string, a netip.Addr) (device string, taken bool, err error)
	// DHCP is the client for the DHCP servers of LANs.
	DHCP leases.Servers
	// DeriveDUID is called when this host first needs a DUID. If it returns nil, the DUID is random.
	DeriveDUID func() []byte
	// State is the directory with the sockets and tokens of address servers.
	State string
	// Pools has the ranges for automatic pools. An IP family without a range uses the defaults.
	Pools []options.Range
	// PreferRareSubnets reports whether the default IPv4 ranges begin with those of [options.ChooseRare].
	PreferRareSubnets func() bool
	// Shared is the cluster's store, for address spaces that its hosts share. It is nil if there is no cluster.
	Shared interface {
		etcdclaims.Store
		feed
	}
	// Peers are the other hosts, for address spaces that they divide without a common store. The field is nil if there
	// are no such hosts.
	Peers divided.Peers
	// Boot stores state that only needs to last until a reboot. If Boot is nil, that state is lost when the process
	// ends.
	Boot recordStore
	// Rebooted means that the host has booted since the records were written, so their containers have ended.
	Rebooted bool
	// HostID identifies this host in the cluster's store. HostName is for messages, and selects
	// this host's value of options that have one for each host.
	HostID, HostName string
	// History is how long the former holders of an address stay on record; 0 turns the history off.
	History time.Duration
	Log     logrus.FieldLogger
}

// IPAM allocates pools and addresses. It is safe for concurrent use.
type IPAM struct {
	sharedMACs sync.Map // the MAC addresses that checkSharedIdentity has found on another host

	store         records.Disk
	host          func(context.Context) ([]netip.Prefix, error)
	addressed     func(context.Context, string) ([]netip.Prefix, error)
	driver        Driver
	leaderAssigns bool
	probe         func(context.Context, string, netip.Addr) (string, bool, error)
	log           logrus.FieldLogger
	shared        *etcdclaims.Client
	known         atomic.Bool   // whether this host's pools in shared spaces have been read
	feed          feed          // the source of the cluster store's changes; nil without a cluster
	auxWaitTime   time.Duration // a copy of the constant auxWaitTime, which tests shorten
	sharedTime    time.Duration // a copy of the constant sharedTime, which tests with a real etcd lengthen
	divided       *divided.Manager
	divides       bool // this host has peers, so shared spaces are divided
	dhcp          *leases.Manager
	prefetch      *prefetch.Client
	now           func() time.Time
	// started is when this process read the pools. left has the addresses that were released at the last shutdown.
	started time.Time
	left    map[string]map[netip.Addr]string

	rebooted bool // see [Config.Rebooted]

	history       *history.History
	savedBindings *savedbindings.Table // the addresses that names had in removed networks
	clients       *dhcpclients.Table   // the DHCP clients of names
	pins          *pins.Table          // the addresses of `weft address pin`

	static     *recordtable.Table[[]netipx.IPRange] // the ranges of `weft address static`, by link
	displaced  *recordtable.Table[displacement]
	chosenMACs *recordtable.Table[chosenMAC]

	slotClientIDs slotClientIDs

	engineSendsNames atomic.Bool // the engine has sent a container's name
	warnNoNames      sync.Once   // the guard that logs the warning about missing container names only once

	given []options.Range // the configured ranges for automatic pools; an IP family may have none
	ula   netip.Prefix    // a random ULA prefix, used if none is stored on disk

	preferRareSubnets func() bool // see [Config.PreferRareSubnets]

	lanInterface func(context.Context, ...netip.Prefix) (string, error)

	epoch epoch

	cleanups [places]cleanupQueue

	turn sync.Mutex // serializes tryTurn, and guards no field

	// changes has one lock for each backend, which serializes creating and dropping pools there. That of atServer also
	// guards the two fields below.
	changes [places]chan struct{}
	stray   map[space.Pool]*leases.Table // leases of deleted pools, to be released
	latest  space.Pool                   // the DHCP pool created last

	mu     sync.RWMutex // guards the fields below
	pools  map[space.Pool]*pool
	notes  map[netip.Prefix]requestNote
	loaded bool
	// unreadable has the errors of the shared spaces that were skipped because of invalid records.
	unreadable map[string]error
}

// New returns an IPAM without pools; Load reads them.
func New(c Config) (*IPAM, error) {
	if c.Store == nil || c.Driver == nil || c.Host == nil || c.Log == nil || (c.Shared != nil || c.Peers != nil) && c.HostID == "" {
		return nil, errors.New("ipam: store, driver, host and log are required, and with a cluster the host's ID")
	}
	i := &IPAM{
		store: records.Disk{Store: c.Store}, host: c.Host, addressed: c.Addressed, driver: c.Driver, leaderAssigns: c.LeaderAssigns,
		probe: c.Probe, log: c.Log, now: clock.Now, preferRareSubnets: c.PreferRareSubnets,
		history: history.New(c.History, c.Store), pools: map[space.Pool]*pool{}, given: c.Pools, ula: options.NewULA(),
		divides: c.Peers != nil, lanInterface: c.LANInterface, notes: map[netip.Prefix]requestNote{}, savedBindings: savedbindings.New(c.Store),
	}
	if c.Shared != nil {
		i.feed = c.Shared
	}
	i.divided = divided.New(divided.Config{
		ID: c.HostID, Name: c.HostName, Peers: c.Peers, Store: c.Store, Boot: c.Boot, Log: c.Log, OwnershipChanged: c.Driver.OwnershipChanged,
		Has:           func(k space.Pool) bool { return i.pool(k).open() },
		SavedBindings: i.savedAddresses,
		Auxiliary:     func(k space.Pool, a netip.Addr) bool { return i.driver.Auxiliary(k.Tenant(), k.Prefix)[a] },
		Overlap: func(k space.Pool) (subnet netip.Prefix, ok bool) {
			if list := i.overlaps(k); len(list) > 0 {
				return list[0].Prefix, true
			}
			return subnet, false
		},
	})
	i.dhcp = leases.New(c.DHCP, c.Store, c.Log, i.clock, i.leaseTables)
	i.dhcp.DeriveDUID = c.DeriveDUID
	i.pins = pins.New(c.Store, i.dhcp.SameLink)
	i.clients = dhcpclients.New(c.Store, c.Log, i.clock)
	i.static = recordtable.New[[]netipx.IPRange](c.Store, staticKeys, i.clock)
	i.displaced = recordtable.New[displacement](c.Store, displacedKeys, i.clock)
	i.chosenMACs = recordtable.New[chosenMAC](c.Store, chosenMACKeys, i.clock)
	i.rebooted = c.Rebooted
	i.dhcp.Rebooted = c.Rebooted
	i.prefetch = &prefetch.Client{
		ID: c.HostID, Name: c.HostName, Dir: c.State, CallTime: prefetch.CallTime, SyncInterval: prefetch.SyncInterval, HandoverTime: prefetch.HandoverTime,
		Disk: c.Store, Label: c.Driver.SetLabels, Now: i.clock, Log: c.Log, Wake: make(chan struct{}, 1),
	}
	i.auxWaitTime = auxWaitTime
	i.sharedTime = sharedTime
	i.shared = etcdclaims.NewClient(c.HostID, c.HostName, c.Shared, c.Store)
	for n := range i.cleanups {
		i.cleanups[n].wake, i.changes[n] = make(chan struct{}, 1), make(chan struct{}, 1)
	}
	return i, nil
}

// lockChanges takes the lock that serializes creating and dropping the pools of one backend. It returns the function
// that unlocks it, or an error if ctx ends first.
func (i *IPAM) lockChanges(ctx context.Context, at place) (func(), error) {
	select {
	case i.changes[at] <- struct{}{}:
		return func() { <-i.changes[at] }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("another pool is still being written: %w", ctx.Err())
	}
}

// holder returns the network that has a pool's subnet and tenant; of several, the one with the lowest ID.
func (i *IPAM) holder(k space.Pool) (networkID string, ok bool) {
	if ids := i.driver.NetworksWith(k.Tenant(), k.Prefix); len(ids) > 0 {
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

// Loops returns the background loops, which run until their context ends. They retry releases of addresses and pools
// that failed because the disk hung, failed or was full, or the cluster was unreachable. They also extend leases and
// follow the changes of other hosts. Without the loops, the addresses whose release failed stay taken.
func (i *IPAM) Loops() map[string]func(context.Context) error {
	all := map[string]func(context.Context) error{
		"freeing addresses":                     i.clean(atDisk),
		"freeing addresses of the cluster":      i.clean(atCluster),
		"releasing leases":                      i.clean(atServer),
		"updating address servers":              i.prefetch.Run,
		"extending leases":                      i.extend,
		"freeing addresses without a user":      periodic(awaitEvery, i.releaseOverdue),
		"writing the history of addresses":      i.writeHistory,
		"recording the addresses released last": i.recordShutdown,
	}
	if i.divides {
		all["dividing the address spaces of the cluster"] = i.divided.Run
	}
	if i.feed != nil {
		all["following the address spaces of the cluster"] = i.follow
		all["marking auxiliary addresses"] = periodic(retryEvery, i.markAuxiliary)
	}
	return all
}

// periodic returns a loop that calls f at an interval, until its context ends.
func periodic(interval time.Duration, f func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		for tick := time.Tick(interval); ; {
			select {
			case <-tick:
				f(ctx)
			case <-ctx.Done():
				return nil
			}
		}
	}
}
