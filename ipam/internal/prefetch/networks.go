// Package prefetch gets addresses from an address server (docs/address-server.yaml), for pools with server=URL.
//
// A [Stock] is a prefetch pool: it records on disk the addresses that a server has granted to this host in one network.
// Some are spare, so neither a restart nor most requests wait for the server. Package ipam assigns them, as in a pool
// of its own.
//
// All that changes in a Stock is one value with one owner; see stateOwner. Two locks guard no data, but put the calls
// to a server in order: server.joining, and then Stock.callLock. No other lock is held during a call.
//
// Entry points: [Host.Load], [Host.Join], [Host.Serve], [Host.Run].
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

// Client holds this host's prefetch pools, one [Stock] for each network. Set all its exported fields.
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

// Check returns an error if the record of a Stock cannot be decoded.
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
func (h *Client) Load(ctx context.Context) error {
	h.pools = nil
	err := h.Disk.Each(ctx, keys, func(r store.Record) error {
		var rec record
		err := store.Decode(r.Key, r.Value, &rec)
		if rec.Host != h.ID { // the disk was copied from another host, which owns the addresses; this host has yet to join
			rec.Host, rec.Network, rec.Taking, rec.Grants, rec.Request.Subnet = h.ID, "", nil, nil, cmp.Or(rec.Subnet, rec.Request.Subnet)
		}
		h.add(rec, awaitingPool)
		return err
	})
	if err != nil {
		return err
	}
	// A crash can leave a second, empty Stock for a network. Sort the one with the addresses first, so that Serve finds
	// it.
	slices.SortStableFunc(h.pools, func(a, b *Pool) int { return len(b.snapshot().Grants) - len(a.snapshot().Grants) })
	return h.loadStatic(ctx)
}

func (h *Client) add(r record, p phase) *Pool {
	s := &Pool{client: h, server: &server{url: r.URL, joining: make(token, 1)}, callLock: make(token, 1), loaded: h.Now()}
	s.disk = h.Disk
	s.fromDisk = p == awaitingPool
	s.current.Store(&state{record: r, phase: p})
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.pools, func(o *Pool) bool { return o.url == r.URL }); i >= 0 {
		s.server = h.pools[i].server
	}
	h.pools = append(h.pools, s)
	return s
}

func (h *Client) all() []*Pool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.pools)
}

// Join requests a network from a server, and returns a Stock for it. If no pool uses that Stock, the caller calls
// Abandon.
func (h *Client) Join(ctx context.Context, url string, q ipamapi.Request) (*Pool, error) {
	ctx, cancel := context.WithTimeout(ctx, h.CallTime)
	defer cancel()
	q.Key = rand.Text()
	s := h.add(record{Version: store.RecordVersion, Host: h.ID, URL: url, Request: q}, serving)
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

// Abandon is like Leave, for a Stock that no pool has used. If the request was to restore a network with running
// containers, the server is not told, because it would free their addresses.
func (s *Pool) Abandon(ctx context.Context) {
	if plugin.HasRunningContainers(ctx) {
		if err := s.forget(context.WithoutCancel(ctx)); err != nil {
			s.client.Log.WithError(err).Warn("could not delete the record of a network that was not restored")
		}
	}
	s.Leave()
}

// openLocked records a new Stock and requests its network. mustRelease says whether a failure leaves something to
// release at the server; joining is held.
func (s *Pool) openLocked(ctx context.Context) (mustRelease bool, err error) {
	stuck := map[*Pool]error{} // pending releases that have failed
	for _, o := range s.client.all() {
		if o.server != s.server || o.snapshot().phase == serving {
			continue
		}
		if err := o.releaseLocked(ctx); err != nil && s.repeats(o) {
			return false, err // give up, because each further attempt to join would leave another record on disk
		} else if err != nil {
			stuck[o] = err
		}
	}
	if !plugin.HasRunningContainers(ctx) { // write the record first, so that the next start releases the network after a crash
		if err := s.save(ctx, func(*state) {}); err != nil {
			return false, err
		}
	}
	if err := s.joinLocked(ctx); err != nil {
		var a unreachableError
		return !errors.As(err, &a) || !a.untouched, err
	}
	for o, err := range stuck {
		if s.Same(o) { // the server may still be processing the old release, which would free the new addresses
			return false, err
		}
	}
	return false, nil
}

// repeats reports whether o has made the same request for a network, and got no response.
func (s *Pool) repeats(o *Pool) bool {
	q, old := s.snapshot().Request, o.snapshot()
	q.Key = old.Request.Key
	return old.Network == "" && reflect.DeepEqual(q, old.Request)
}

// joinLocked makes the server's "network" call, unless its response is already recorded. callLock is held.
func (s *Pool) joinLocked(ctx context.Context) error {
	old := s.snapshot()
	if old.Network != "" {
		return nil
	}
	a, err := s.client.call(ctx, s.server, ipamapi.Network, old.Request)
	if err != nil {
		return err
	}
	if err := checkNetwork(old.Request, a); err != nil {
		return s.invalid(err)
	}
	return s.save(ctx, func(r *state) {
		r.Network, r.Subnet, r.Gateway, r.MTU, r.Routes = a.Network, a.Subnet, a.Gateway, a.MTU, a.Routes
	})
}

// Key returns the address pool that the Stock is for.
func (s *Pool) Key() space.Pool {
	return space.Pool{Space: space.Served(options.ServerName(s.url)), Prefix: s.snapshot().Subnet}
}

// Same reports whether two Stocks belong to the same network. URLs are not compared, because a server may have several.
func (s *Pool) Same(o *Pool) bool {
	return o != nil && s.snapshot().Network == o.snapshot().Network && s.snapshot().Subnet == o.snapshot().Subnet
}

// Serve connects an address pool to its Stock and returns the Stock, or nil if there is none.
func (h *Client) Serve(k space.Pool, p AddressPool) *Pool {
	for _, s := range h.all() {
		if s.Key() == k && s.claim(p) {
			return s
		}
	}
	return nil
}

// claim connects a pool to the Stock, unless its network is being released.
func (s *Pool) claim(p AddressPool) (ok bool) {
	s.note(func(st *state) {
		ok = st.phase <= serving
		if ok {
			st.phase = serving
			st.pool = p
		}
	})
	return ok
}

// Find returns the Stock that serves a pool with the subnet, if that pool has assigned the address a or a is zero. The
// driver calls Find for every network, so it searches the Stocks, of which most hosts have none, and not the pools.
func (h *Client) Find(subnet netip.Prefix, a netip.Addr) *Pool {
	for _, s := range h.all() {
		if st := s.snapshot(); st.Subnet == subnet && st.hasPool() && (!a.IsValid() || s.Taken(a)) {
			return s
		}
	}
	return nil
}

// Leave marks the Stock as no longer used by a pool. Run then releases the network at the server.
func (s *Pool) Leave() {
	s.note(func(st *state) { st.phase = max(st.phase, leaving) })
	s.Changed()
}

// releaseLocked frees all that this host has in the network, unless another Stock has the same network; joining is held.
func (s *Pool) releaseLocked(ctx context.Context) error {
	return s.with(ctx, s.callLock, func() error {
		s.note(func(st *state) {
			if st.phase == awaitingPool {
				st.phase = leaving
			}
		})
		if s.snapshot().phase != leaving { // meanwhile, a pool has claimed the Stock, or another release has ended
			return nil
		}
		all := s.client.all()
		err := s.joinLocked(ctx) // if the response was lost, get the network's ID, which shows whether another Stock has the network
		r := s.snapshot()
		if isUnreachable(err) {
			return err
		}
		if !slices.ContainsFunc(all, func(o *Pool) bool { // without an ID, the network may be that of any other Stock
			return o.snapshot().phase == serving && o.snapshot().Network != "" && (s.Same(o) || r.Network == "")
		}) {
			if _, err = s.client.call(ctx, s.server, ipamapi.ReleaseNetwork, ipamapi.Request{Network: r.Network, Key: r.Request.Key}); isUnreachable(err) {
				return err
			} else if err != nil {
				s.client.Log.WithError(err).Warnf("subnet %s was not released; free this host's addresses at the server", r.Subnet)
			}
		}
		return s.forget(ctx)
	})
}

func (s *Pool) forget(ctx context.Context) error {
	if err := s.deleteRecord(ctx); err != nil {
		return err
	}
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	s.client.pools = slices.DeleteFunc(s.client.pools, func(o *Pool) bool { return o == s })
	return nil
}
