package overlay

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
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

// Allocate assigns a swarm network its VNI on the leader, and returns the join option for the nodes. Without a SECRET,
// the leader generates a key and distributes it in that option, as swarm does for its own overlay. Whoever can read
// the network's options can read the key.
func (c *Cluster) Allocate(ctx context.Context, n record.Network) (vni uint32, join string, err error) {
	c.vnis.Confirm(n.ID)
	if n.Options.Join != "" { // our own answer, or that of the leader before us
		if err := c.learn(ctx, n.Options.Join); err != nil {
			return 0, "", err
		}
	}
	u, err := c.currentUnderlay(ctx)
	if err != nil {
		return 0, "", fmt.Errorf("find the underlay: %w", err)
	}
	mine := JoinConfig{Peers: []string{u.Addr.String()}}
	vni, none := c.vnis.Of(n.ID)
	c.mu.Lock()
	// Without any network, the key of the last one has ended too.
	bare := len(c.join.Keys) == 0 || len(c.c.Join.Keys) == 0 && none && n.Options.Join == ""
	c.mu.Unlock()
	if bare {
		mine.Keys = [][]byte{newKey(cluster.KeyLen)}
	}
	if err := c.extend(ctx, mine); err != nil {
		return 0, "", err
	}
	switch {
	case n.Options.VNI != 0:
		vni = n.Options.VNI
	case vni == 0:
		if vni, err = c.choose(ctx); err != nil {
			return 0, "", err
		}
	}
	if err := c.vnis.Assign(ctx, n.ID, vni); err != nil {
		return 0, "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.c.Join.Keys != nil { // every node has the SECRET
		return vni, JoinConfig{Peers: c.join.Peers}.String(), nil
	}
	return vni, c.join.String(), nil
}

// Encryption returns the encryption of a swarm network. The leader's ENCRYPT applies to all nodes.
func (c *Cluster) Encryption(n record.Network) record.Encryption {
	return n.Options.Encrypted.Or(c.c.Encrypt)
}

// Elected notes that a swarm allocator started on this node.
func (c *Cluster) Elected() { c.vnis.Elected() }

// Free releases the VNI of a swarm network.
func (c *Cluster) Free(ctx context.Context, networkID string) error {
	return c.vnis.Free(ctx, networkID)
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
