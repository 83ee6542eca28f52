package stock

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/book"
)

// record is what the disk has of a stock. A record in memory never changes.
type record struct {
	Version   int
	Host, URL string
	Request   ipamapi.Request      // of the call network; the answer follows
	Network   string               `json:",omitempty"`
	Subnet    netip.Prefix         `json:",omitzero"`
	Gateway   netip.Addr           `json:",omitzero"`
	MTU       int                  `json:",omitempty"`
	Routes    []ipamapi.Route      `json:",omitempty"`
	Taking    *taking              `json:",omitempty"`
	Grants    map[netip.Addr]grant `json:",omitempty"`
}

// taking is a take whose answer is not on record yet.
type taking struct {
	Key     string
	Address netip.Addr `json:",omitzero"`
}

// grant is an address that the server has granted.
type grant struct {
	MAC     string            `json:",omitempty"`
	Use     Use               `json:",omitzero"`  // the last; a spare address has no endpoint and no name
	Due     bool              `json:",omitempty"` // the server has yet to hear of Use
	Bound   bool              `json:",omitempty"` // Labels are the answer for the options and the MAC address of Use
	Labels  map[string]string `json:",omitempty"`
	Refused string            `json:",omitempty"` // why the last bind failed
	Lost    bool              `json:",omitempty"` // the server does not list it
	Back    bool              `json:",omitempty"` // to be given back
}

func (r record) owns(a netip.Addr) bool { g, ok := r.Grants[a]; return ok && !g.Lost && !g.Back }

// Pool assigns the addresses of a stock. Its lock guards what Contents returns.
type Pool interface {
	sync.Locker
	Contents() (b *book.Book, spare int)
	// Forget deletes the records of names whose addresses were given back.
	Forget(ctx context.Context, lost []book.Binding)
}

// Stock has the addresses that a server has granted to this host in one network.
type Stock struct {
	*server
	host         *Host
	loaded       time.Time
	rec          atomic.Pointer[record]
	pool         atomic.Pointer[Pool]
	wanted, left atomic.Bool // a pool has it or is about to; none ever will again
	watched      atomic.Bool // somebody has read the status
	queued       atomic.Bool // a round of tending waits for the current one, which may have missed a change
	tending      sync.Mutex
	writing      sync.Mutex
	stopped      map[kind]stopped             // guarded by writing
	going        atomic.Pointer[netip.Addr]   // is being recorded as one to give back
	freed        sync.Map                     // by address: when a container released it
	unknown      atomic.Pointer[[]netip.Addr] // what the server listed last, and the record lacked
	trouble      atomic.Pointer[error]        // of the last round of tending

	asking   token                    // held during a call; guards the rest
	compared time.Time                // zero after a doubt
	failed   map[netip.Addr]time.Time // when its last call got no answer
	full     error                    // why no spare address was granted since then
}

func (s *Stock) record() record { return *s.rec.Load() }

// change writes a changed record, and then adopts it.
func (s *Stock) change(ctx context.Context, f func(*record)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	r := s.record()
	grants := map[netip.Addr]grant{}
	maps.Copy(grants, r.Grants)
	r.Grants = grants
	f(&r)
	v, err := json.Marshal(r)
	if err == nil { // also if the server has used up the time
		_, err = s.host.Disk.Write(context.WithoutCancel(ctx), store.Batch{Set: []store.Record{{Key: keys + r.Request.Key, Value: v}}})
	}
	if err == nil {
		s.rec.Store(&r)
	}
	return err
}

// update changes the grant of an address, if there is one.
func (s *Stock) update(ctx context.Context, a netip.Addr, f func(*grant)) error {
	return s.change(ctx, func(r *record) {
		if g, ok := r.Grants[a]; ok {
			f(&g)
			r.Grants[a] = g
		}
	})
}

// Settings returns the network's gateway, MTU and routes.
func (s *Stock) Settings() ipamapi.Answer {
	r := s.record()
	return ipamapi.Answer{Gateway: r.Gateway, MTU: r.MTU, Routes: r.Routes}
}

// MAC returns the MAC address that came with an address, or "".
func (s *Stock) MAC(a netip.Addr) string { return s.record().Grants[a].MAC }

// Owns reports whether this host may give an address to a container.
func (s *Stock) Owns(a netip.Addr) bool {
	going := s.going.Load() // first: it ends after the record has changed
	return (going == nil || *going != a) && s.record().owns(a)
}

// Assigns is Owns, but all hosts have the gateway.
func (s *Stock) Assigns(a netip.Addr, kind book.Kind) bool { return kind == book.Gateway || s.Owns(a) }

// After returns the lowest granted address above a, or the zero address.
func (s *Stock) After(a netip.Addr) (next netip.Addr) {
	for b := range s.record().Grants {
		if a.Less(b) && (!next.IsValid() || b.Less(next)) {
			next = b
		}
	}
	return next
}

// Get adds an address to the stock or, if want is zero, makes sure that it has a free one besides those to avoid.
func (s *Stock) Get(ctx context.Context, want netip.Addr, avoid ...netip.Addr) error {
	return s.request(ctx, func(ctx context.Context) error {
		for range 3 { // an earlier take may have to be finished first
			free, _, _ := s.unused()
			free = slices.DeleteFunc(free, func(a netip.Addr) bool { return slices.Contains(avoid, a) })
			if s.Owns(want) || !want.IsValid() && len(free) > 0 {
				break
			}
			earlier := s.record().Taking
			if err := s.take(ctx, want); err != nil && (earlier == nil || earlier.Address == want || away(err)) {
				return err
			}
		}
		return nil
	})
}

// request runs calls for which somebody waits, unless the server has just let one time out.
func (s *Stock) request(ctx context.Context, f func(context.Context) error) error {
	defer s.Changed()
	if at := s.silent.Load(); at != nil && s.host.Now().Sub(*at) < silentTime {
		return awayError{s.errorf("does not answer: the last call timed out"), true}
	}
	ctx, cancel := context.WithTimeout(ctx, s.host.CallTime)
	defer cancel()
	return s.with(ctx, s.asking, func() error { return f(ctx) })
}

// ask makes a call about the network. asking is held.
func (s *Stock) ask(ctx context.Context, call string, q ipamapi.Request) (a ipamapi.Answer, err error) {
	if err = s.join(ctx); err == nil {
		q.Network = s.record().Network
		a, err = s.host.call(ctx, s.server, call, q)
	}
	if away(err) {
		s.compared = time.Time{}
	}
	return a, err
}

// take finishes the take that is on record or, without one, takes want. asking is held.
func (s *Stock) take(ctx context.Context, want netip.Addr) error {
	if s.record().Taking == nil {
		if err := s.change(ctx, func(r *record) { r.Taking = &taking{rand.Text(), want} }); err != nil {
			return err
		}
	}
	old := s.record()
	a, err := s.ask(ctx, ipamapi.Take, ipamapi.Request{Key: old.Taking.Key, Address: old.Taking.Address, Options: old.Request.Options})
	if away(err) {
		return err
	}
	inUse := s.Taken(a.Address)
	written := s.change(ctx, func(r *record) {
		r.Taking = nil
		if err != nil { // refused
			return
		}
		if wrong := r.accept(old.Taking.Address, a, inUse); wrong != nil {
			err = s.wrong(wrong)
		}
	})
	return cmp.Or(err, written)
}

// accept checks the answer to a take of want, and adds its grant. inUse means that this host has assigned the address.
func (r *record) accept(want netip.Addr, a ipamapi.Answer, inUse bool) error {
	if err := r.checkAddress(want, a.Address, inUse); err != nil {
		return err
	}
	mac, err := r.checkMAC(a.Address, a.MAC)
	use := r.Grants[a.Address].Use // a server that had lost the address hears of its user again
	r.Grants[a.Address] = grant{MAC: mac, Use: use, Due: use.Endpoint != "", Back: err != nil && !inUse}
	return err
}

// inPool calls f with the pool's lock.
func (s *Stock) inPool(f func(b *book.Book, spare int)) {
	p := *s.pool.Load()
	p.Lock()
	defer p.Unlock()
	f(p.Contents())
}

// Taken reports whether the pool has assigned an address.
func (s *Stock) Taken(a netip.Addr) (is bool) {
	s.inPool(func(b *book.Book, _ int) { is = s.record().Subnet.Contains(a) && b.Taken(a) })
	return is
}
