package claims

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/space"
)

// Store is the cluster's store. Put and Remove change exactly the given revision, or nothing.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Get(ctx context.Context, key string) (store.Record, error)
	Put(ctx context.Context, r store.Record) (store.Record, error)
	Remove(ctx context.Context, r store.Record) error
}

// ErrOtherGateway rejects a gateway because the hosts have just agreed on another one.
var ErrOtherGateway = errors.New("another host has set another gateway for the pool meanwhile")

// ErrPoolGone rejects a change to a pool that no host has any more.
var ErrPoolGone = errors.New("the pool is being released")

// ErrNoCluster rejects requests for shared spaces on a host without a cluster, also for pools that
// were created when there was one.
var ErrNoCluster = errors.New("shared address spaces need etcd; set STORE=etcd://host:2379 on every host")

// none is the store of a host without a cluster: every call fails.
type none struct{}

func (none) List(context.Context, string) ([]store.Record, error) { return nil, ErrNoCluster }
func (none) Get(context.Context, string) (store.Record, error)    { return store.Record{}, ErrNoCluster }
func (none) Put(context.Context, store.Record) (store.Record, error) {
	return store.Record{}, ErrNoCluster
}
func (none) Remove(context.Context, store.Record) error { return ErrNoCluster }

// Grant says for whom an address is. Kept is the revision of the claim that keeps the address for
// the name, if known.
type Grant struct {
	As   book.Kind
	Name string
	Kept uint64
}

// Disk is the host's own store.
type Disk interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Delete(ctx context.Context, key string) error
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// Host makes the claims of one host and remembers its unfinished writes.
type Host struct {
	ID, Name string // Name is for messages
	store    Store
	disk     Disk

	mu sync.Mutex
	// doubt has the nonces of writes with an unknown outcome. Such a write may still land, even
	// if it was repeated successfully.
	doubt map[string]doubt
	owed  map[string]bool // keys that the disk lists for deletion
}

// NewHost returns a host without pending releases; see [Host.Load]. Without a cluster, s is nil.
func NewHost(id, name string, s Store, d Disk) *Host {
	if s == nil {
		s = none{}
	}
	return &Host{ID: id, Name: name, store: s, disk: d, doubt: map[string]doubt{}, owed: map[string]bool{}}
}

// Terms are a host's settings for a pool.
type Terms struct {
	SubPool           netip.Prefix
	Options, Reserved map[string]string
}

// Join adds a reference of this host to a pool. accept adopts the settings that the hosts agreed
// on, or rejects them.
func (s *Host) Join(ctx context.Context, k space.Pool, want Terms, accept func(*TablePool) error) error {
	if err := s.Forget(ctx, owedKey(k)); err != nil {
		return err
	}
	m := Member{Name: s.Name, SubPool: want.SubPool, Nonce: rand.Text()}
	return s.change(ctx, k, func(t *Table) (bool, error) {
		for prefix, o := range t.Pools {
			if prefix != k.Prefix && prefix.Overlaps(k.Prefix) {
				return false, fmt.Errorf("subnet %s overlaps %s, which host %s has in space %s; set the same subnet on every host, or choose another space",
					k.Prefix, prefix, o.names(), k.SpaceName())
			}
		}
		tp := t.at(k.Prefix)
		have, ok := tp.Hosts[s.ID]
		changed, err := tp.agree(k, want, ok)
		if err == nil {
			err = accept(tp)
		}
		tp.Hosts[s.ID] = m
		return changed || !ok || have.Name != m.Name || have.SubPool != m.SubPool, err
	})
}

// Leave removes this host's reference and addresses. With the last reference, it removes all that
// is left of the pool.
//
// It first records this on disk, so that a host that dies midway finishes after its restart.
func (s *Host) Leave(ctx context.Context, k space.Pool) error {
	if err := s.owe(ctx, owedKey(k), nil); err != nil {
		return err
	}
	if err := s.leave(ctx, k); err != nil {
		return err
	}
	return s.Forget(ctx, owedKey(k))
}

func (s *Host) leave(ctx context.Context, k space.Pool) error {
	for {
		// List before changing the table: a host that joins after the change cannot have
		// written any of these revisions.
		list, err := s.store.List(ctx, claimKeys(k))
		if err != nil {
			return err
		}
		last := false
		err = s.change(ctx, k, func(t *Table) (bool, error) {
			p := t.at(k.Prefix)
			_, had := p.Hosts[s.ID]
			delete(p.Hosts, s.ID)
			last = len(p.Hosts) == 0
			return had, nil
		})
		if err != nil {
			return err
		}
		n := 0
		for _, r := range list {
			if c := Decode(r); !last && (c.Host != s.ID || c.Kind == book.Gateway) {
				continue
			}
			if err := s.store.Remove(ctx, r); err != nil && !errors.Is(err, store.ErrConflict) {
				return err
			}
			n++
		}
		if n == 0 {
			return nil
		}
	}
}

// Take claims an address. A gateway is claimed for all hosts.
func (s *Host) Take(ctx context.Context, k space.Pool, a netip.Addr, g Grant) (uint64, error) {
	key := claimKey(k, a)
	takeOver := s.owes(key)
	if err := s.Forget(ctx, key); err != nil {
		return 0, err
	}
	rev, err := s.claim(ctx, key, g.As, g.Name, g.Kept, takeOver)
	if err != nil || g.As != book.Gateway {
		return rev, err
	}
	err = s.change(ctx, k, func(t *Table) (bool, error) {
		switch p := t.at(k.Prefix); {
		case len(p.Hosts) == 0:
			return false, ErrPoolGone
		case !p.Gateway.IsValid():
			p.Gateway, p.By = a, s.Name
			return true, nil
		case p.Gateway != a:
			return false, ErrOtherGateway
		}
		return false, nil
	})
	if errors.Is(err, ErrOtherGateway) {
		if rerr := s.store.Remove(ctx, store.Record{Key: key, Rev: rev}); rerr != nil && !errors.Is(rerr, store.ErrConflict) {
			return 0, rerr
		}
	}
	return rev, err
}

// claim writes the claim to an address. If the outcome is unknown, it repeats the write until this
// claim or another one is there.
func (s *Host) claim(ctx context.Context, key string, as book.Kind, owner string, kept uint64, takeOver bool) (uint64, error) {
	c := Claim{Version: store.RecordVersion, Kind: as, Host: s.ID, Name: s.Name, Owner: owner, Nonce: rand.Text(), Created: time.Now().UTC()}
	v, err := json.Marshal(c)
	if err != nil {
		return 0, err
	}
	unsure, replace := false, kept
	for {
		r, err := s.store.Put(ctx, store.Record{Key: key, Value: v, Rev: replace})
		if err == nil {
			s.succeeded(c.Nonce, r.Rev)
			return r.Rev, nil
		}
		if errors.Is(err, store.ErrExists) && as == book.Auto && !unsure && !takeOver {
			return 0, err // the next address is as good
		}
		replace = 0
		if errors.Is(err, store.ErrExists) || errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrNotFound) {
			var have store.Record
			if have, err = s.store.Get(ctx, key); err == nil {
				h := Decode(have)
				switch {
				case h.Nonce == c.Nonce, s.mayHave(h, takeOver) && h.Owner == owner:
					s.succeeded(h.Nonce, h.Rev)
					return h.Rev, nil
				case s.mayHave(h, takeOver), h.Kind == book.Kept && as != book.Auto:
					replace = h.Rev
				case as == book.Gateway && h.Kind == book.Gateway:
					// Another host may be claiming or releasing the same
					// gateway. It does not delete a claim that was written
					// again.
					replace = h.Rev
				default:
					return 0, &HeldError{h}
				}
			}
			if err == nil || errors.Is(err, store.ErrNotFound) {
				continue
			}
		}
		if errors.Is(err, store.ErrUncertain) {
			unsure = true
			s.doubts(c.Nonce)
			if s.pause(ctx) {
				continue
			}
		}
		if unsure {
			err = uncertain(err)
		}
		return 0, err
	}
}

// mayHave reports whether this host wrote a claim without knowing it, or was about to delete it.
func (s *Host) mayHave(h Held, takeOver bool) bool {
	return h.Host == s.ID && (takeOver || s.Doubted(h.Nonce))
}

// Release deletes a claim of this host, and only the revision that it has read, so that a late
// deletion cannot hit a newer claim. A failure is recorded on disk for a retry. After a success,
// that record is deleted at once, because the address may be assigned again.
func (s *Host) Release(ctx context.Context, k space.Pool, a netip.Addr) error {
	if err := s.unclaim(ctx, claimKey(k, a)); err != nil {
		return s.owe(ctx, claimKey(k, a), err)
	}
	return s.Forget(ctx, claimKey(k, a))
}

// MarkAuxiliary marks this host's claim as an --aux-address, unless the claim has changed since a revision.
func (s *Host) MarkAuxiliary(ctx context.Context, k space.Pool, a netip.Addr, rev uint64) error {
	r, err := s.store.Get(ctx, claimKey(k, a))
	if err != nil {
		return err
	}
	c := Decode(r)
	switch {
	case c.Kind == book.Auxiliary:
		return nil
	case c.Rev != rev, c.Host != s.ID, c.Kind == book.Gateway:
		return store.ErrConflict
	}
	c.Kind = book.Auxiliary
	return s.rewrite(ctx, r, c.Claim)
}

// Evict takes an address from another host, unless the claim has changed since it was read. If a
// name keeps the address, it still does.
func (s *Host) Evict(ctx context.Context, k space.Pool, a netip.Addr, h Held) error {
	err := s.endClaim(ctx, store.Record{Key: claimKey(k, a), Rev: h.Rev}, h.Claim)
	if errors.Is(err, store.ErrConflict) {
		return fmt.Errorf("address %s of pool %s: another host has just got it; check it again", a, k.Prefix)
	}
	return err
}

func (s *Host) unclaim(ctx context.Context, key string) error {
	for {
		r, err := s.store.Get(ctx, key)
		if errors.Is(err, store.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		c := Decode(r)
		if c.Host != s.ID || c.Kind == book.Gateway {
			return nil
		}
		if err = s.endClaim(ctx, r, c.Claim); !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}

// endClaim ends a claim as it was read. If a name keeps the address, the claim stays without a host.
func (s *Host) endClaim(ctx context.Context, r store.Record, c Claim) error {
	if c.Owner == "" {
		return s.store.Remove(ctx, r)
	}
	c.Kind, c.Host, c.Name, c.Nonce, c.Released = book.Kept, "", "", "", time.Now().UTC()
	return s.rewrite(ctx, r, c)
}

// rewrite replaces a claim as it was read. If the claim has changed or is gone, it returns
// store.ErrConflict.
func (s *Host) rewrite(ctx context.Context, r store.Record, c Claim) error {
	var err error
	if r.Value, err = amend(r.Value, c); err != nil {
		return err
	}
	if _, err = s.store.Put(ctx, r); errors.Is(err, store.ErrNotFound) {
		return store.ErrConflict
	}
	return err
}

// RemoveName removes a name from the claim to the address that it keeps. If no host holds the address,
// it deletes the claim.
func (s *Host) RemoveName(ctx context.Context, k space.Pool, b book.Binding) error {
	for {
		r, err := s.store.Get(ctx, claimKey(k, b.Address))
		if errors.Is(err, store.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		c := Decode(r)
		switch {
		case c.Owner != b.Name:
			return nil
		case !b.Released.IsZero() && (c.Kind != book.Kept || c.Released.After(b.Released)):
			return nil // a container has used it since
		case c.Kind == book.Kept:
			err = s.store.Remove(ctx, r)
		default:
			c.Owner = ""
			err = s.rewrite(ctx, r, c.Claim)
		}
		if !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}
