package overlay

import (
	"context"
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

// membership is a transport that keeps its own list of hosts.
type membership interface {
	LivePeers() []string
	Forget(ctx context.Context, host string) (name string, err error)
	ForgetUnlisted(ctx context.Context, listed func(name string, addrs []netip.Addr) bool) error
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

// ForgetHost removes a host that will not return from the cluster's membership. It returns the host's name, or "" if
// only a setting names the host.
func (c *Cluster) ForgetHost(ctx context.Context, host string) (name string, err error) {
	m := c.membership()
	if m == nil {
		return "", fmt.Errorf("forget %s: this host does not gossip with other hosts yet", host)
	}
	return m.Forget(ctx, host)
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
		ids = append(ids, n.id)
	}
	return ids
}

// Leave drops the cluster's keys, has the other hosts forget this one, and stops the gossip. It returns the names of the
// hosts that have not confirmed. The next process joins again if its settings still name the cluster.
func (c *Cluster) Leave(ctx context.Context) (unconfirmed []string, err error) {
	c.joining.Lock()
	defer c.joining.Unlock()
	if err := c.c.Kept.Delete(ctx, joinKey); err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, fmt.Errorf("delete the keys: %w", err)
	}
	if m := c.membership(); m != nil {
		unconfirmed = m.Leave(ctx)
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
