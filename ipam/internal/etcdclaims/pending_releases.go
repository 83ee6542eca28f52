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
func (s *Client) Owes(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.owed[key]
}

// Owe records on disk that an address, or the pool if the address is zero, still has to be
// released. It returns err, the reason why the release failed.
func (s *Client) Owe(ctx context.Context, k space.Pool, a netip.Addr, err error) error {
	if !a.IsValid() {
		return s.owe(ctx, owedKey(k), err)
	}
	return s.owe(ctx, claimKey(k, a), err)
}

func (s *Client) owe(ctx context.Context, key string, err error) error {
	s.mu.Lock()
	s.owed[key] = true // note the key in memory even if the write to disk fails
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), oweTime)
	defer cancel()
	if _, derr := s.disk.Write(ctx, store.Batch{Set: []store.Record{{Key: owedKeys + key}}}); derr != nil {
		return errors.Join(err, derr)
	}
	return err
}

// Forget notes that a key no longer has to be deleted.
func (s *Client) Forget(ctx context.Context, key string) error {
	if !s.Owes(key) {
		return nil
	}
	if err := s.disk.Delete(ctx, owedKeys+key); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.owed, key)
	return nil
}

// oweTime limits the write of a pending release to disk, because the engine waits only 10 s for a response.
const oweTime = 2 * time.Second

// Load reads the releases that were pending when the process ended.
func (s *Client) Load(ctx context.Context) error {
	list, err := s.disk.List(ctx, owedKeys)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range list {
		s.owed[strings.TrimPrefix(r.Key, owedKeys)] = true
	}
	return err
}

// Owed returns the keys that still have to be deleted.
func (s *Client) Owed() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.owed))
}
