package overlay

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/terminal"
)

// stopPoll is how often Leave checks whether the transport has stopped.
const stopPoll = 20 * time.Millisecond

// leftKey is the store key of the fingerprint of the settings with which this host left its cluster.
const leftKey = "left"

// membership is a transport that keeps its own list of hosts.
type membership interface {
	LivePeers() []string
	Forget(ctx context.Context, host string) (name string, err error)
	ForgetUnlisted(ctx context.Context, listed func(name string, addrs []netip.Addr) bool) error
	Rejoin(ctx context.Context) error
	Leave(ctx context.Context) (unconfirmed []string)
}

// membership returns the transport, or nil if none runs or if it keeps no list of hosts.
func (c *Cluster) membership() membership {
	c.mu.Lock()
	defer c.mu.Unlock()
	m, _ := c.transport.(membership)
	return m
}

// Forget is [Cluster.ForgetHost] without the name.
func (c *Cluster) Forget(ctx context.Context, host string) error {
	_, err := c.ForgetHost(ctx, host)
	return err
}

// ForgetHost removes a host that will not return from the cluster's membership. It returns the host's name, its ID if
// the name is ambiguous, or "" if only a setting names the host.
func (c *Cluster) ForgetHost(ctx context.Context, host string) (name string, err error) {
	if !c.Clustered() && c.c.ForgetSaved != nil {
		return c.c.ForgetSaved(ctx, c.table, host)
	}
	m := c.membership()
	if m == nil {
		return "", fmt.Errorf("forget %s: this host does not gossip with other hosts yet", host)
	}
	return m.Forget(ctx, host)
}

// Rejoin asks the hosts that have forgotten this one to admit it, and admits those that it has forgotten itself.
func (c *Cluster) Rejoin(ctx context.Context) error {
	if m := c.membership(); m != nil {
		return m.Rejoin(ctx)
	}
	if !c.c.Swarm && !c.keyPending() && !c.Clustered() {
		return errors.New("this host is in no cluster; it needs the token of another host: weft cluster join TOKEN")
	}
	return nil
}

// CheckLeave returns an error if this host shares a network, or if another host would not learn that it leaves.
func (c *Cluster) CheckLeave(ctx context.Context) error {
	if ids := c.sharedNetworks(); len(ids) > 0 {
		return fmt.Errorf("network %s spans hosts; remove it on this host first, with docker network rm", terminal.Short(slices.Min(ids)))
	}
	if !c.Clustered() {
		return nil
	}
	transport := c.running(ctx)
	if transport == nil {
		return errors.New(noTransport)
	}
	if why := missingHost(transport); why != "" {
		return errors.New(why)
	}
	return nil
}

// sharedNetworks returns the IDs of the networks that this host advertises.
func (c *Cluster) sharedNetworks() (ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.networks {
		ids = append(ids, n.rec.ID)
	}
	for _, n := range c.routed {
		if n.id != savedPolicyID {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// Leave has the other hosts forget this one, drops the cluster's keys, and stops the gossip. It returns the names of the
// hosts that have not confirmed. The configured keys and peers are ignored until they change.
func (c *Cluster) Leave(ctx context.Context) (unconfirmed []string, err error) {
	if err := c.awaitKey(ctx); err != nil {
		return nil, err
	}
	c.joining.Lock()
	defer c.joining.Unlock()
	uncanceled := context.WithoutCancel(ctx) // a transport that has left is of no use, even if the command is killed
	if m := c.membership(); m != nil {
		unconfirmed = m.Leave(uncanceled)
	}
	if err := c.storeRecord(uncanceled, leftKey, settingsFingerprint(c.configured)); err != nil {
		return nil, fmt.Errorf("record the departure: %w", err)
	}
	if err := c.c.Kept.Delete(uncanceled, joinKey); err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, fmt.Errorf("delete the keys: %w", err)
	}
	if err := c.forgetVPNPaths(uncanceled); err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.join = JoinConfig{}
	c.mu.Unlock()
	supervise.Wake(c.wake)
	for c.membership() != nil {
		if !supervise.Sleep(ctx, stopPoll) {
			return nil, fmt.Errorf("stop the gossip: %w; try again", ctx.Err())
		}
	}
	for _, p := range c.table.Peers() {
		c.table.Unreachable(p.ID)
		c.table.Forget(p.ID)
	}
	return unconfirmed, nil
}

// settingsFingerprint returns the fingerprint of the configured keys and peers.
func settingsFingerprint(j JoinConfig) string {
	sum := sha256.Sum256([]byte(j.String()))
	return hex.EncodeToString(sum[:8])
}

// HasLeft reports whether this host has left a cluster with its present settings.
func (c *Cluster) HasLeft(ctx context.Context) (bool, error) {
	saved, err := c.loadRecord(ctx, leftKey)
	return saved != "", err
}

// unlessLeft returns the settings, or none if this host has left its cluster with them. Without the stored keys, they
// could make it gossip in the clear, or with a revoked key.
func (c *Cluster) unlessLeft(ctx context.Context, configured JoinConfig) (JoinConfig, error) {
	saved, err := c.loadRecord(ctx, leftKey)
	if err != nil || saved == "" {
		return configured, err
	}
	if configured.keyPending { // only the key tells whether the settings have changed
		return JoinConfig{}, nil
	}
	if saved != settingsFingerprint(configured) {
		return configured, c.c.Kept.Delete(ctx, leftKey)
	}
	if c.c.Ready(configured) {
		c.c.Log.Warn("this host has left its cluster, and ignores JOIN, PEERS and SECRET; to use them again, start it once without them")
	}
	return JoinConfig{}, nil
}
