package etcdclaims

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/space"
)

// View holds tables and claims from the cluster's store.
type View struct {
	Tables map[string]Table // the pool tables by address space
	Held   map[space.Pool]map[netip.Addr]Held
	// Unreadable has the errors of invalid tables, by space. Other spaces work without them.
	Unreadable map[string]error
}

// Read decodes the cluster's records into a View.
func Read(list []store.Record) View {
	v := View{Tables: map[string]Table{}, Held: map[space.Pool]map[netip.Addr]Held{}, Unreadable: map[string]error{}}
	for _, r := range list {
		k, a, ok := ParseKey(r.Key)
		switch {
		case !ok:
		case !a.IsValid():
			t, err := DecodeTable(r)
			if err != nil {
				v.Unreadable[k.SpaceName()] = err
				continue
			}
			v.Tables[k.SpaceName()] = t
		default:
			if v.Held[k] == nil {
				v.Held[k] = map[netip.Addr]Held{}
			}
			v.Held[k][a] = Decode(r)
		}
	}
	return v
}

// All reads all spaces.
func (cl *Client) All(ctx context.Context) (View, error) { return cl.read(ctx, Keys) }

// Held reads the claims of a pool.
func (cl *Client) Held(ctx context.Context, k space.Pool) (map[netip.Addr]Held, error) {
	v, err := cl.read(ctx, claimKeys(k))
	return v.Held[k], err
}

func (cl *Client) read(ctx context.Context, prefix string) (View, error) {
	list, err := cl.store.List(ctx, prefix)
	if err != nil {
		return View{}, err
	}
	return Read(list), nil
}

// Get reads the claim to an address.
func (cl *Client) Get(ctx context.Context, k space.Pool, a netip.Addr) (Held, error) {
	r, err := cl.store.Get(ctx, claimKey(k, a))
	if err != nil {
		return Held{}, err
	}
	return Decode(r), nil
}

// Agreed reads what the hosts have agreed on for a pool.
func (cl *Client) Agreed(ctx context.Context, k space.Pool) (*TablePool, error) {
	t, _, err := cl.readTable(ctx, k)
	if err != nil {
		return nil, err
	}
	return t.at(k.Prefix), nil
}
