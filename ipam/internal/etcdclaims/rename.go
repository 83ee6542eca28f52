package etcdclaims

import (
	"context"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// Rename gives the claim of a binding another container name, and returns the claim as it is then.
func (cl *Client) Rename(ctx context.Context, k space.Pool, b allocator.Binding, to string) (Held, error) {
	key := claimKey(k, b.Address)
	r, err := cl.store.Get(ctx, key)
	if err != nil {
		return Held{}, err
	}
	c := Decode(r)
	if c.Owner != b.Name {
		return Held{}, store.ErrConflict
	}
	c.Owner = to
	if err := cl.rewrite(ctx, r, c.Claim); err != nil {
		return Held{}, err
	}
	r, err = cl.store.Get(ctx, key)
	return Decode(r), err
}
