package etcdclaims

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// PoolConfig is a host's configuration of a pool.
type PoolConfig struct {
	SubPool           netip.Prefix
	Range             netipx.IPRange // the host's range if it is not a prefix; see Member.Range
	Options, Reserved map[string]string
}

// Join adds a reference of this host to a pool. accept adopts the settings that the hosts agreed
// on, or rejects them.
func (cl *Client) Join(ctx context.Context, k space.Pool, want PoolConfig, accept func(*TablePool) error) error {
	if err := cl.Forget(ctx, owedKey(k)); err != nil {
		return err
	}
	m := Member{Name: cl.Name, SubPool: want.SubPool, Range: want.Range, Nonce: rand.Text()}
	return cl.change(ctx, k, func(t *Table) (bool, error) {
		for prefix, o := range t.Pools {
			if prefix != k.Prefix && prefix.Overlaps(k.Prefix) {
				return false, fmt.Errorf("subnet %s overlaps %s, which host %s has in space %s; set the same subnet on every host, or choose another space",
					k.Prefix, prefix, o.names(), k.SpaceTitle())
			}
		}
		tp := t.at(k.Prefix)
		have, ok := tp.Hosts[cl.ID]
		changed, err := tp.agree(k, want, ok)
		if err == nil {
			err = accept(tp)
		}
		tp.Hosts[cl.ID] = m
		return changed || !ok || have.Name != m.Name || have.SubPool != m.SubPool || have.Range != m.Range, err
	})
}

// Leave removes this host's reference and addresses. With the last reference, it removes all that
// is left of the pool.
//
// It first records this on disk, so that a host that dies midway finishes after its restart.
func (cl *Client) Leave(ctx context.Context, k space.Pool) error {
	if err := cl.owe(ctx, owedKey(k), nil); err != nil {
		return err
	}
	if err := cl.leave(ctx, k); err != nil {
		return err
	}
	for _, key := range cl.Owed() { // the claims are gone, so their pending releases need no retry
		if !strings.HasPrefix(key, claimKeys(k)) {
			continue
		}
		if err := cl.Forget(ctx, key); err != nil {
			return err
		}
	}
	return cl.Forget(ctx, owedKey(k))
}

func (cl *Client) leave(ctx context.Context, k space.Pool) error {
	for {
		// List before changing the table: a host that joins after the change cannot have
		// written any of these revisions.
		list, err := cl.store.List(ctx, claimKeys(k))
		if err != nil {
			return err
		}
		last := false
		err = cl.change(ctx, k, func(t *Table) (bool, error) {
			p := t.at(k.Prefix)
			_, had := p.Hosts[cl.ID]
			delete(p.Hosts, cl.ID)
			last = len(p.Hosts) == 0
			return had, nil
		})
		if err != nil {
			return err
		}
		n := 0
		for _, r := range list {
			if c := Decode(r); !last && (c.Host != cl.ID || c.Kind == allocator.Gateway) {
				continue
			}
			if err := cl.store.Remove(ctx, r); err != nil && !errors.Is(err, store.ErrConflict) {
				return err
			}
			n++
		}
		if n == 0 {
			return nil
		}
	}
}
