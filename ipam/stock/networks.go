// Package stock gets addresses from an address server (docs/address-server.yaml), for pools with server=URL.
//
// A [Stock] has, on disk, the addresses that a server has granted to this host in one network. Some are spare, so
// neither a restart nor most requests wait for the server. Package ipam assigns them, as in a pool of its own.
//
// Locks, in order: Stock.tending, server.joining, Stock.asking, Stock.writing, the pool's, Host.mu. Only the first
// three are held during a call. Entry points: [Host.Load], [Host.Join], [Host.Serve], [Host.Run].
package stock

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
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/disk"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

const keys = "ipam/server/" // the key of the call network follows

// Host has the stocks of this host. Set all its exported fields.
type Host struct {
	ID, Name string
	Dir      string // the state directory
	CallTime time.Duration
	TendTime time.Duration
	Disk     disk.Store
	Label    Labeler
	Now      func() time.Time
	Log      logrus.FieldLogger
	Wake     chan struct{} // with room for one

	mu     sync.Mutex
	stocks []*Stock
}

// Check returns an error if the record of a stock cannot be decoded.
func Check(r store.Record) error {
	if !strings.HasPrefix(r.Key, keys) {
		return nil
	}
	return store.Decode(r.Key, r.Value, new(record))
}

// Load reads the stocks. Those that serve no pool when Run starts are released.
func (h *Host) Load(ctx context.Context) error {
	h.stocks = nil
	err := h.Disk.Each(ctx, keys, func(r store.Record) error {
		var rec record
		err := store.Decode(r.Key, r.Value, &rec)
		if rec.Host != h.ID { // the disk is a copy: the addresses are the original's, and this host has yet to join
			rec.Host, rec.Network, rec.Taking, rec.Grants, rec.Request.Subnet = h.ID, "", nil, nil, cmp.Or(rec.Subnet, rec.Request.Subnet)
		}
		h.add(rec, false)
		return err
	})
	// After a crash, the pool's stock comes before the empty one of a second request for its network.
	slices.SortStableFunc(h.stocks, func(a, b *Stock) int { return len(b.record().Grants) - len(a.record().Grants) })
	return err
}

func (h *Host) add(r record, wanted bool) *Stock {
	s := &Stock{host: h, server: &server{url: r.URL, joining: make(token, 1)}, asking: make(token, 1), failed: map[netip.Addr]time.Time{}, loaded: h.Now()}
	s.rec.Store(&r)
	s.stops() // before any address is given back
	s.wanted.Store(wanted)
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.stocks, func(o *Stock) bool { return o.url == r.URL }); i >= 0 {
		s.server = h.stocks[i].server
	}
	h.stocks = append(h.stocks, s)
	return s
}

func (h *Host) all() []*Stock {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.stocks)
}

// Join asks a server for a network, and returns a stock for it. If no pool gets that, the caller calls Leave.
func (h *Host) Join(ctx context.Context, url string, q ipamapi.Request) (*Stock, error) {
	ctx, cancel := context.WithTimeout(ctx, h.CallTime)
	defer cancel()
	q.Key = rand.Text()
	s := h.add(record{Version: store.RecordVersion, Host: h.ID, URL: url, Request: q}, true)
	mustRelease := false
	err := s.with(ctx, s.joining, func() (err error) {
		mustRelease, err = s.open(ctx)
		return err
	})
	if err == nil {
		return s, nil
	}
	if !mustRelease { // a misspelt URL is not tried for ever
		_ = s.forget(context.WithoutCancel(ctx)) // otherwise, Run does
	}
	s.Leave()
	return s, err
}

// open records a new stock and gets its network. mustRelease says whether a failure leaves something to release at the
// server. joining is held.
func (s *Stock) open(ctx context.Context) (mustRelease bool, err error) {
	stuck := map[*Stock]error{} // releases that fail
	for _, o := range s.host.all() {
		if o.server != s.server || o.wanted.Load() {
			continue
		}
		if err := o.release(ctx); err != nil && s.repeats(o) {
			return false, err // each attempt would add a record
		} else if err != nil {
			stuck[o] = err
		}
	}
	if err := s.change(ctx, func(*record) {}); err != nil {
		return false, err
	}
	if err := s.join(ctx); err != nil {
		var a awayError
		return !errors.As(err, &a) || !a.untouched, err
	}
	for o, err := range stuck {
		if s.Same(o) { // the server may still be at that release, which would free the new addresses
			return false, err
		}
	}
	return false, nil
}

// repeats reports whether o has made the same request for a network, and has no answer.
func (s *Stock) repeats(o *Stock) bool {
	q, old := s.record().Request, o.record()
	q.Key = old.Request.Key
	return old.Network == "" && reflect.DeepEqual(q, old.Request)
}

// join makes the call network, unless its answer is on record.
func (s *Stock) join(ctx context.Context) error {
	old := s.record()
	if old.Network != "" {
		return nil
	}
	a, err := s.host.call(ctx, s.server, ipamapi.Network, old.Request)
	if err != nil {
		return err
	}
	if err := checkNetwork(old.Request, a); err != nil {
		return s.wrong(err)
	}
	return s.change(ctx, func(r *record) {
		r.Network, r.Subnet, r.Gateway, r.MTU, r.Routes = a.Network, a.Subnet, a.Gateway, a.MTU, a.Routes
	})
}

// Key returns the pool that the stock is for.
func (s *Stock) Key() space.Pool {
	return space.Pool{Space: space.Served(options.ServerName(s.url)), Prefix: s.record().Subnet}
}

// Same reports whether two stocks are of one network. Their URLs do not tell, because a server may have several.
func (s *Stock) Same(o *Stock) bool {
	return o != nil && s.record().Network == o.record().Network && s.record().Subnet == o.record().Subnet
}

// Serve returns the stock for a pool, or nil if there is none.
func (h *Host) Serve(k space.Pool, p Pool) *Stock {
	for _, s := range h.all() {
		if s.Key() == k && !s.left.Load() {
			s.pool.Store(&p)
			s.wanted.Store(true)
			return s
		}
	}
	return nil
}

// Find returns the stock that serves a pool with a subnet, if that has assigned a or a is zero. The driver asks about
// every network, so Find searches the stocks, of which most hosts have none, and not the pools.
func (h *Host) Find(subnet netip.Prefix, a netip.Addr) *Stock {
	for _, s := range h.all() {
		if s.record().Subnet == subnet && s.pool.Load() != nil && !s.left.Load() && (!a.IsValid() || s.Taken(a)) {
			return s
		}
	}
	return nil
}

// Leave notes that the stock has no pool. Run tells the server.
func (s *Stock) Leave() {
	s.left.Store(true)
	s.wanted.Store(false)
	s.Changed()
}

// release frees all that this host has in the network, unless another stock has the same. joining is held.
func (s *Stock) release(ctx context.Context) error {
	return s.with(ctx, s.asking, func() error {
		s.left.Store(true)
		all := s.host.all()
		if !slices.Contains(all, s) {
			return nil
		}
		err := s.join(ctx) // after a lost answer, only the ID tells whether it is the network of another stock
		r := s.record()
		if away(err) {
			return err
		}
		if !slices.ContainsFunc(all, func(o *Stock) bool { // without an ID, it may be any other's
			return o.wanted.Load() && o.record().Network != "" && (s.Same(o) || r.Network == "")
		}) {
			if _, err = s.host.call(ctx, s.server, ipamapi.ReleaseNetwork, ipamapi.Request{Network: r.Network, Key: r.Request.Key}); away(err) {
				return err
			} else if err != nil {
				s.host.Log.WithError(err).Warnf("subnet %s was not released; free this host's addresses at the server", r.Subnet)
			}
		}
		return s.forget(ctx)
	})
}

func (s *Stock) forget(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.host.Disk.Delete(ctx, keys+s.record().Request.Key); err != nil {
		return err
	}
	s.host.mu.Lock()
	defer s.host.mu.Unlock()
	s.host.stocks = slices.DeleteFunc(s.host.stocks, func(o *Stock) bool { return o == s })
	return nil
}
