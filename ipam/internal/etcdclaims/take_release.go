package etcdclaims

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// ErrOtherGateway rejects a gateway because the hosts have just agreed on another one.
var ErrOtherGateway = errors.New("another host has set another gateway for the pool meanwhile")

// ErrPoolGone rejects a change to a pool that no host has any more.
var ErrPoolGone = errors.New("the pool is being released")

// Grant describes the recipient of an address. BindingRevision is the revision of the claim that binds the address to
// the name, if known.
type Grant struct {
	As              allocator.Kind
	Name            string
	BindingRevision uint64
}

// Take claims an address. A gateway is claimed for all hosts.
func (cl *Client) Take(ctx context.Context, k space.Pool, a netip.Addr, g Grant) (uint64, error) {
	key := claimKey(k, a)
	takeOver := cl.Owes(key)
	if err := cl.Forget(ctx, key); err != nil {
		return 0, err
	}
	rev, err := cl.claim(ctx, key, g.As, g.Name, g.BindingRevision, takeOver)
	if err != nil || g.As != allocator.Gateway {
		return rev, err
	}
	err = cl.change(ctx, k, func(t *Table) (bool, error) {
		switch p := t.at(k.Prefix); {
		case len(p.Hosts) == 0:
			return false, ErrPoolGone
		case !p.Gateway.IsValid():
			p.Gateway, p.By = a, cl.Name
			return true, nil
		case p.Gateway != a:
			return false, ErrOtherGateway
		}
		return false, nil
	})
	if errors.Is(err, ErrOtherGateway) {
		if rerr := cl.store.Remove(ctx, store.Record{Key: key, Rev: rev}); rerr != nil && !errors.Is(rerr, store.ErrConflict) {
			return 0, rerr
		}
	}
	return rev, err
}

// claim writes the claim to an address. If the outcome is unknown, it repeats the write until this
// claim or another one is there.
func (cl *Client) claim(ctx context.Context, key string, as allocator.Kind, owner string, bindingRev uint64, takeOver bool) (uint64, error) {
	c := Claim{Version: store.RecordVersion, Kind: as, Host: cl.ID, Name: cl.Name, Owner: owner, Nonce: rand.Text(), Created: clock.Now().UTC()}
	v, err := json.Marshal(c)
	if err != nil {
		return 0, err
	}
	unsure, replace := false, bindingRev
	for {
		r, err := cl.store.Put(ctx, store.Record{Key: key, Value: v, Rev: replace})
		if err == nil {
			cl.succeeded(c.Nonce, r.Rev)
			return r.Rev, nil
		}
		if errors.Is(err, store.ErrExists) && as == allocator.Auto && !unsure && !takeOver {
			return 0, err // the address was chosen automatically, so the caller just tries the next one
		}
		replace = 0
		if errors.Is(err, store.ErrExists) || errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrNotFound) {
			var have store.Record
			if have, err = cl.store.Get(ctx, key); err == nil {
				h := Decode(have)
				switch {
				case h.Nonce == c.Nonce, cl.mayHave(h, takeOver) && h.Owner == owner:
					cl.succeeded(h.Nonce, h.Rev)
					return h.Rev, nil
				case cl.mayHave(h, takeOver), h.Kind == allocator.Bound && as != allocator.Auto:
					replace = h.Rev
				case as == allocator.Gateway && h.Kind == allocator.Gateway:
					// Another host may be claiming or releasing the same gateway. Rewrite the claim, because that host
					// does not delete a claim with a newer revision.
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
			cl.doubts(c.Nonce)
			if supervise.Sleep(ctx, pauseTime) {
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
func (cl *Client) mayHave(h Held, takeOver bool) bool {
	return h.Host == cl.ID && (takeOver || cl.Doubted(h.Nonce))
}

// Release deletes a claim of this host, and only the revision that it has read, so that a late
// deletion cannot hit a newer claim. A failure is recorded on disk for a retry. After a success,
// that record is deleted at once, because the address may be assigned again.
func (cl *Client) Release(ctx context.Context, k space.Pool, a netip.Addr) error {
	if err := cl.unclaim(ctx, claimKey(k, a)); err != nil {
		return cl.owe(ctx, claimKey(k, a), err)
	}
	return cl.Forget(ctx, claimKey(k, a))
}

// Keep writes the claim of a name whose container is gone, unless the address has a claim.
func (cl *Client) Keep(ctx context.Context, k space.Pool, b allocator.Binding) error {
	c := Claim{Version: store.RecordVersion, Kind: allocator.Bound, Owner: b.Name, Created: clock.Now().UTC(), Released: b.Released}
	v, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if _, err = cl.store.Put(ctx, store.Record{Key: claimKey(k, b.Address), Value: v}); errors.Is(err, store.ErrExists) {
		return nil
	}
	return err
}

// MarkAuxiliary marks this host's claim as an --aux-address, unless the claim has changed since a revision.
func (cl *Client) MarkAuxiliary(ctx context.Context, k space.Pool, a netip.Addr, rev uint64) error {
	r, err := cl.store.Get(ctx, claimKey(k, a))
	if err != nil {
		return err
	}
	c := Decode(r)
	switch {
	case c.Kind == allocator.Auxiliary:
		return nil
	case c.Rev != rev, c.Host != cl.ID, c.Kind == allocator.Gateway:
		return store.ErrConflict
	}
	c.Kind = allocator.Auxiliary
	return cl.rewrite(ctx, r, c.Claim)
}

// Evict removes another host's claim to an address, unless the claim has changed since it was read. A name that keeps
// the address continues to keep it.
func (cl *Client) Evict(ctx context.Context, k space.Pool, a netip.Addr, h Held) error {
	err := cl.endClaim(ctx, store.Record{Key: claimKey(k, a), Rev: h.Rev}, h.Claim)
	if errors.Is(err, store.ErrConflict) {
		return fmt.Errorf("address %s of pool %s: another host has just got it; check it again", a, k.Prefix)
	}
	return err
}

func (cl *Client) unclaim(ctx context.Context, key string) error {
	for {
		r, err := cl.store.Get(ctx, key)
		if errors.Is(err, store.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		c := Decode(r)
		if c.Host != cl.ID || c.Kind == allocator.Gateway {
			return nil
		}
		if err = cl.endClaim(ctx, r, c.Claim); !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}

// endClaim ends a claim, unless it has changed since it was read. If a name keeps the address, the claim stays without
// a host.
func (cl *Client) endClaim(ctx context.Context, r store.Record, c Claim) error {
	if c.Owner == "" {
		return cl.store.Remove(ctx, r)
	}
	c.Kind, c.Host, c.Name, c.Nonce, c.Released = allocator.Bound, "", "", "", clock.Now().UTC()
	return cl.rewrite(ctx, r, c)
}

// rewrite replaces a claim. If the claim has changed since it was read, or is gone, it returns store.ErrConflict.
func (cl *Client) rewrite(ctx context.Context, r store.Record, c Claim) error {
	var err error
	if r.Value, err = amend(r.Value, c); err != nil {
		return err
	}
	if _, err = cl.store.Put(ctx, r); errors.Is(err, store.ErrNotFound) {
		return store.ErrConflict
	}
	return err
}

// RemoveName removes a name from the claim to the address that it keeps. If no host holds the address,
// it deletes the claim. It repeats a write whose outcome is unknown, because the caller may need the address next.
func (cl *Client) RemoveName(ctx context.Context, k space.Pool, b allocator.Binding) error {
	for {
		r, err := cl.store.Get(ctx, claimKey(k, b.Address))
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
		case !b.Released.IsZero() && (c.Kind != allocator.Bound || c.Released.After(b.Released)):
			return nil // a container has used the address since the binding's release time
		case c.Kind == allocator.Bound:
			err = cl.store.Remove(ctx, r)
		default:
			c.Owner = ""
			err = cl.rewrite(ctx, r, c.Claim)
		}
		if errors.Is(err, store.ErrUncertain) && supervise.Sleep(ctx, pauseTime) {
			continue
		}
		if !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}
