package overlay

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
)

// selfKey is the store key of this node's data path address. The engine announces the address only when the node joins
// and when it registers the driver.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/agent.go, agentDriverNotify.
const selfKey = "swarm/self"

// loadSwarm reads the records about the swarm.
func (c *Cluster) loadSwarm(ctx context.Context) error {
	text, err := c.loadRecord(ctx, selfKey)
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

func (c *Cluster) loadRecord(ctx context.Context, key string) (string, error) {
	r, err := c.c.Kept.Get(ctx, key)
	if errors.Is(err, store.ErrNotFound) {
		return "", nil
	}
	return string(r.Value), err
}

// storeRecord stores a record if its value has changed. No other process writes these records.
func (c *Cluster) storeRecord(ctx context.Context, key, value string) error {
	r, err := c.c.Kept.Get(ctx, key)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	if err == nil && string(r.Value) == value {
		return nil
	}
	return c.c.Kept.Set(ctx, key, []byte(value))
}

// mergeJoinOption adds the keys and peers of a join option. A host with SECRET ignores the keys: a network from before
// that setting keeps its option, which is no secret.
func (c *Cluster) mergeJoinOption(ctx context.Context, text string) error {
	j, err := ParseJoinConfig(text)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if c.configured.HasKey() {
		j.Keys = nil
	}
	c.mu.Unlock()
	return c.mergeJoin(ctx, j)
}

func (c *Cluster) mergeJoin(ctx context.Context, j JoinConfig) error {
	if len(j.Keys) == 0 {
		if handled, err := c.addPeersWithoutKey(ctx, j.Peers); handled {
			return err
		}
	}
	return c.updateJoin(ctx, func(now JoinConfig) (JoinConfig, error) {
		return now.withLatest(j), nil
	})
}

// Discover records the address of a swarm node: as a peer, or as this node's data address if self is set.
func (c *Cluster) Discover(ctx context.Context, a netip.Addr, self bool) error {
	if !self {
		return c.mergeJoin(ctx, JoinConfig{Peers: []string{a.String()}})
	}
	if err := c.storeRecord(ctx, selfKey, a.String()); err != nil {
		return err
	}
	c.mu.Lock()
	c.self = a
	c.mu.Unlock()
	return nil
}
