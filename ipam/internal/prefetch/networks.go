// Package prefetch gets addresses from an address server (docs/address-server.yaml), for pools with server=URL.
//
// A [Pool] is a prefetch pool: it records on disk the addresses that a server has granted to this host in one network.
// Some are spare, so neither a restart nor most requests wait for the server. Package ipam assigns them, as in a pool
// of its own.
//
// All that changes in a Pool is one value with one owner; see stateOwner. Two locks guard no data, but put the calls
// to a server in order: server.joining, and then Pool.callLock. No other lock is held during a call.
//
// With one lock for both, a slow network would hold up the containers of all others.
//
// Entry points: [Client.Load], [Client.Join], [Client.Serve], [Client.Run].
package prefetch

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

const keys = "ipam/server/" // the prefix of record keys; the Key of the "network" request follows

// Client holds this host's prefetch pools, one [Pool] for each network. Set all its exported fields.
type Client struct {
	ID, Name     string
	Dir          string // the state directory
	CallTime     time.Duration
	SyncInterval time.Duration
	Disk         records.Store
	Label        Labeler
	Now          func() time.Time
	Log          logrus.FieldLogger
	Wake         chan struct{} // the channel that wakes Run; it must have capacity 1

	HandoverTime time.Duration

	mu    sync.Mutex // guards the list only
	pools []*Pool
}

// Check returns an error if the record of a Pool cannot be decoded.
func Check(r store.Record) error {
	switch {
	case strings.HasPrefix(r.Key, keys):
		return store.Decode(r.Key, r.Value, new(record))
	case strings.HasPrefix(r.Key, staticKeys):
		return store.Decode(r.Key, r.Value, new(staticRecord))
	default:
		return nil
	}
}

// Load reads the prefetch pools from disk. Those that serve no address pool when Run starts are released.
func (c *Client) Load(ctx context.Context) error {
	c.pools = nil
	err := c.Disk.Each(ctx, keys, func(r store.Record) error {
		var rec record
		err := store.Decode(r.Key, r.Value, &rec)
		if rec.Host != c.ID { // the disk was copied from another host, which owns the addresses; this host has yet to join
			rec.Host, rec.Network, rec.Taking, rec.Grants, rec.Request.Subnet = c.ID, "", nil, nil, cmp.Or(rec.Subnet, rec.Request.Subnet)
		}
		c.add(rec, awaitingPool)
		return err
	})
	if err != nil {
		return err
	}
	// A crash can leave a second, empty Pool for a network. Sort the one with the addresses first, so that Serve finds
	// it.
	slices.SortStableFunc(c.pools, func(a, b *Pool) int { return len(b.snapshot().Grants) - len(a.snapshot().Grants) })
	return c.loadStatic(ctx)
}

func (c *Client) add(r record, p phase) *Pool {
	s := &Pool{client: c, server: &server{url: r.URL, joining: make(token, 1)}, callLock: make(token, 1), loaded: c.Now()}
	s.disk = c.Disk
	s.fromDisk = p == awaitingPool
	s.current.Store(&state{record: r, phase: p})
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.pools, func(o *Pool) bool { return o.url == r.URL }); i >= 0 {
		s.server = c.pools[i].server
	}
	c.pools = append(c.pools, s)
	return s
}

func (c *Client) all() []*Pool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.pools)
}

// Join requests a network from a server, and returns a Pool for it. If no address pool uses that Pool, the caller calls
// Abandon.
//
// The server knows hosts, not Docker's networks, so pending releases are tried first. A release that fails holds up
// only its own network, because the server may still be carrying it out.
func (c *Client) Join(ctx context.Context, url string, q ipamapi.Request) (*Pool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.CallTime)
	defer cancel()
	q.Key = rand.Text()
	s := c.add(record{Version: store.RecordVersion, Host: c.ID, URL: url, Request: q}, serving)
	mustRelease := false
	err := s.with(ctx, s.joining, func() (err error) {
		mustRelease, err = s.openLocked(ctx)
		return err
	})
	if err == nil {
		return s, nil
	}
	if !mustRelease { // drop the record, so that a misspelled URL is not retried forever
		_ = s.forget(context.WithoutCancel(ctx)) // if deleting the record fails, Run deletes it later
	}
	s.Abandon(ctx)
	return s, err
}

// Abandon is like Leave, for a Pool that no address pool has used. If the request was to restore a network with running
// containers, the server is not told, because it would free their addresses.
func (p *Pool) Abandon(ctx context.Context) {
	if plugin.HasRunningContainers(ctx) {
		if err := p.forget(context.WithoutCancel(ctx)); err != nil {
			p.client.Log.WithError(err).Warn("could not delete the record of a network that was not restored")
		}
	}
	p.Leave()
}

// openLocked records a new Pool and requests its network. mustRelease says whether a failure leaves something to
// release at the server; joining is held.
func (p *Pool) openLocked(ctx context.Context) (mustRelease bool, err error) {
	stuck := map[*Pool]error{} // pending releases that have failed
	for _, o := range p.client.all() {
		if o.server != p.server || o.snapshot().phase == serving {
			continue
		}
		if err := o.releaseLocked(ctx); err != nil && p.repeats(o) {
			return false, err // give up, because each further attempt to join would leave another record on disk
		} else if err != nil {
			stuck[o] = err
		}
	}
	if !plugin.HasRunningContainers(ctx) { // write the record first, so that the next start releases the network after a crash
		if err := p.save(ctx, func(*state) {}); err != nil {
			return false, err
		}
	}
	if err := p.joinLocked(ctx); err != nil {
		var a unreachableError
		return !errors.As(err, &a) || !a.untouched, err
	}
	for o, err := range stuck {
		if p.Same(o) { // the server may still be processing the old release, which would free the new addresses
			return false, err
		}
	}
	return false, nil
}

// repeats reports whether o has made the same request for a network, and got no response.
func (p *Pool) repeats(o *Pool) bool {
	q, old := p.snapshot().Request, o.snapshot()
	q.Key = old.Request.Key
	return old.Network == "" && reflect.DeepEqual(q, old.Request)
}

// joinLocked makes the server's "network" call, unless its response is already recorded. callLock is held.
func (p *Pool) joinLocked(ctx context.Context) error {
	old := p.snapshot()
	if old.Network != "" {
		return nil
	}
	a, err := p.client.call(ctx, p.server, ipamapi.Network, old.Request)
	if err != nil {
		return err
	}
	if err := checkNetwork(old.Request, a); err != nil {
		return p.invalid(err)
	}
	return p.save(ctx, func(r *state) {
		r.Network, r.Subnet, r.Gateway, r.MTU, r.Routes = a.Network, a.Subnet, a.Gateway, a.MTU, a.Routes
	})
}

// Key returns the address pool that the Pool is for.
func (p *Pool) Key() space.Pool {
	return space.Pool{Space: space.Served(options.ServerName(p.url)), Prefix: p.snapshot().Subnet}
}

// Same reports whether two Pools belong to the same network. URLs are not compared, because a server may have several.
func (p *Pool) Same(o *Pool) bool {
	return o != nil && p.snapshot().Network == o.snapshot().Network && p.snapshot().Subnet == o.snapshot().Subnet
}

// Serve connects an address pool to its prefetch pool and returns that, or nil if there is none.
func (c *Client) Serve(k space.Pool, p AddressPool) *Pool {
	for _, s := range c.all() {
		if s.Key() == k && s.claim(p) {
			return s
		}
	}
	return nil
}

// claim connects an address pool to the Pool, unless its network is being released.
func (p *Pool) claim(addresses AddressPool) (ok bool) {
	p.note(func(st *state) {
		ok = st.phase <= serving
		if ok {
			st.phase = serving
			st.pool = addresses
		}
	})
	return ok
}

// Find returns the Pool that serves an address pool with the subnet, if that pool has assigned the address a or a is
// zero. The driver calls Find for every network, so it searches the Pools, of which most hosts have none, and not the
// address pools.
func (c *Client) Find(subnet netip.Prefix, a netip.Addr) *Pool {
	for _, p := range c.all() {
		if st := p.snapshot(); st.Subnet == subnet && st.hasPool() && (!a.IsValid() || p.Taken(a)) {
			return p
		}
	}
	return nil
}

// Leave marks the Pool as no longer used by an address pool. Run then releases the network at the server.
func (p *Pool) Leave() {
	p.note(func(st *state) { st.phase = max(st.phase, leaving) })
	p.Changed()
}

// releaseLocked frees all that this host has in the network, unless another Pool has the same network; joining is held.
func (p *Pool) releaseLocked(ctx context.Context) error {
	return p.with(ctx, p.callLock, func() error {
		p.note(func(st *state) {
			if st.phase == awaitingPool {
				st.phase = leaving
			}
		})
		if p.snapshot().phase != leaving { // meanwhile, an address pool has claimed the Pool, or another release has ended
			return nil
		}
		all := p.client.all()
		err := p.joinLocked(ctx) // if the response was lost, get the network's ID, which shows whether another Pool has the network
		r := p.snapshot()
		if isUnreachable(err) {
			return err
		}
		if !slices.ContainsFunc(all, func(o *Pool) bool { // without an ID, the network may be that of any other Pool
			return o.snapshot().phase == serving && o.snapshot().Network != "" && (p.Same(o) || r.Network == "")
		}) {
			if _, err = p.client.call(ctx, p.server, ipamapi.ReleaseNetwork, ipamapi.Request{Network: r.Network, Key: r.Request.Key}); isUnreachable(err) {
				return err
			} else if err != nil {
				p.client.Log.WithError(err).Warnf("subnet %s was not released; free this host's addresses at the server", r.Subnet)
			}
		}
		return p.forget(ctx)
	})
}

func (p *Pool) forget(ctx context.Context) error {
	if err := p.deleteRecord(ctx); err != nil {
		return err
	}
	p.client.mu.Lock()
	defer p.client.mu.Unlock()
	p.client.pools = slices.DeleteFunc(p.client.pools, func(o *Pool) bool { return o == p })
	return nil
}

// KeyPrefixes returns the prefixes of this package's keys in the host's store.
func KeyPrefixes() []string { return []string{keys, staticKeys} }
