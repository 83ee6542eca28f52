package overlay

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
)

// selfKey is the key of the record of this node's data address. The engine announces it
// only when the node joins, not after a restart of the plugin.
const selfKey = "swarm/self"

// loadSwarm reads the records about the swarm.
func (c *Cluster) loadSwarm(ctx context.Context) error {
	if err := c.loadJoin(ctx); err != nil {
		return err
	}
	text, err := c.kept(ctx, selfKey)
	if err != nil {
		return err
	}
	if text != "" {
		if c.self, err = netip.ParseAddr(text); err != nil {
			return fmt.Errorf("record %s: %w", selfKey, err)
		}
	}
	c.vnis, err = swarm.LoadVNIs(ctx, c.c.Kept, c.c.Log)
	return err
}

func (c *Cluster) kept(ctx context.Context, key string) (string, error) {
	r, err := c.c.Kept.Get(ctx, key)
	if errors.Is(err, store.ErrNotFound) {
		return "", nil
	}
	return string(r.Value), err
}

// keep writes a record that only this process writes.
func (c *Cluster) keep(ctx context.Context, key, value string) error {
	r, err := c.c.Kept.Get(ctx, key)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	if err == nil && string(r.Value) == value {
		return nil
	}
	return c.c.Kept.Set(ctx, key, []byte(value))
}

// learn adds the keys and peers of a join option.
func (c *Cluster) learn(ctx context.Context, text string) error {
	j, err := ParseJoinConfig(text)
	if err != nil {
		return err
	}
	return c.extend(ctx, j)
}

func (c *Cluster) extend(ctx context.Context, j JoinConfig) error {
	// The latest keys and peers come first: a host may have left one swarm for another.
	return c.rejoin(ctx, func(now JoinConfig) (JoinConfig, error) {
		all := j.with(now)
		all.Keys, all.Peers = all.Keys[:min(len(all.Keys), maxKeys)], all.Peers[:min(len(all.Peers), maxPassed)]
		return all, nil
	})
}

// Discover records the address of a swarm node: as a peer, or as this node's data address if self is set.
func (c *Cluster) Discover(ctx context.Context, a netip.Addr, self bool) error {
	if !self {
		return c.extend(ctx, JoinConfig{Peers: []string{a.String()}})
	}
	if err := c.keep(ctx, selfKey, a.String()); err != nil {
		return err
	}
	c.mu.Lock()
	c.self = a
	c.mu.Unlock()
	return nil
}
