package etcdclaims

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/space"
)

// Owes reports whether the deletion of a key from the cluster's store is still pending.
func (cl *Client) Owes(key string) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.owed[key]
}

// Owe records on disk that an address, or the pool if the address is zero, still has to be
// released. It returns err, the reason why the release failed.
func (cl *Client) Owe(ctx context.Context, k space.Pool, a netip.Addr, err error) error {
	if !a.IsValid() {
		return cl.owe(ctx, owedKey(k), err)
	}
	return cl.owe(ctx, claimKey(k, a), err)
}

func (cl *Client) owe(ctx context.Context, key string, err error) error {
	cl.mu.Lock()
	cl.owed[key] = true // note the key in memory even if the write to disk fails
	cl.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), oweTime)
	defer cancel()
	if _, derr := cl.disk.Write(ctx, store.Batch{Set: []store.Record{{Key: owedKeys + key}}}); derr != nil {
		return errors.Join(err, derr)
	}
	return err
}

// Forget notes that a key no longer has to be deleted.
func (cl *Client) Forget(ctx context.Context, key string) error {
	if !cl.Owes(key) {
		return nil
	}
	if err := cl.disk.Delete(ctx, owedKeys+key); err != nil {
		return err
	}
	cl.mu.Lock()
	defer cl.mu.Unlock()
	delete(cl.owed, key)
	return nil
}

// oweTime limits the write of a pending release to disk, because the engine waits only 10 s for a response.
const oweTime = 2 * time.Second

// Load reads the releases that were pending when the process ended.
func (cl *Client) Load(ctx context.Context) error {
	list, err := cl.disk.List(ctx, owedKeys)
	cl.mu.Lock()
	defer cl.mu.Unlock()
	for _, r := range list {
		cl.owed[strings.TrimPrefix(r.Key, owedKeys)] = true
	}
	return err
}

// Owed returns the keys that still have to be deleted.
func (cl *Client) Owed() []string {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return slices.Collect(maps.Keys(cl.owed))
}
