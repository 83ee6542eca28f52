package overlay

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// lostTasksInterval is the time between two checks of the tasks on unreachable hosts.
	lostTasksInterval = 5 * time.Second
	// minOutage is how long a host must be unreachable before its tasks can be lost. By default, the managers wait that
	// long for a node's heartbeat.
	minOutage = 15 * time.Second
	// keepaliveTime limits how long the clients of a lost task get keepalives.
	keepaliveTime = 10 * time.Minute
)

// watchLostTasks ends the connections to the tasks of dead nodes, until ctx ends. A lost task has no service entry, so
// a client's next segment goes to another task, which replies with a reset.
func (c *Cluster) watchLostTasks(ctx context.Context) error {
	for supervise.Sleep(ctx, lostTasksInterval) {
		c.mu.Lock()
		networks := maps.Clone(c.networks)
		c.mu.Unlock()
		for vni, n := range networks {
			err := c.checkLostTasks(ctx, n)
			if err != nil && ctx.Err() == nil && c.logLimit.Allows(c.c.Log) {
				c.c.Log.WithField("vni", vni).WithError(err).Warn("check the tasks of unreachable hosts: connections to them may hang")
			}
		}
	}
	return nil
}

func (c *Cluster) checkLostTasks(ctx context.Context, n *network) error {
	c.mu.Lock()
	rec := n.rec
	c.mu.Unlock()
	backends := c.table.UnreachableBackends(rec.VNI)
	if n.suspects == nil {
		n.suspects = map[netip.Addr]time.Time{}
	}
	for _, b := range backends {
		n.suspects[b.Addr] = time.Now()
	}
	maps.DeleteFunc(n.suspects, func(_ netip.Addr, seen time.Time) bool { return time.Since(seen) > keepaliveTime })
	if err := c.markLostTasks(ctx, rec, backends); err != nil {
		return err
	}
	return c.wakeClients(ctx, n, rec)
}

// markLostTasks marks the backends that the engine no longer lists. It drops those of a node that has failed, but not
// those of a node whose plugin has stopped.
func (c *Cluster) markLostTasks(ctx context.Context, n record.Network, backends []cluster.UnreachableBackend) error {
	backends = slices.DeleteFunc(backends, func(b cluster.UnreachableBackend) bool {
		inSwarm := b.Service.IsValid() || c.c.Nodes != nil // without Nodes, a host need not be a node
		return !inSwarm || b.Outage < minOutage
	})
	if len(backends) == 0 {
		return nil
	}
	tasks, err := c.c.Tasks(ctx, n.ID)
	if err != nil || len(tasks) == 0 { // an engine that cannot load the driver lists nothing
		return err
	}
	listed := map[netip.Addr]bool{}
	for _, t := range tasks {
		listed[t.Addr] = true
	}
	for _, b := range backends {
		c.table.SetLost(n.VNI, b.Addr, !listed[b.Addr])
	}
	return nil
}

// wakeClients sends keepalives on the connections to the suspects that are gone: lost, forgotten with their node, or
// missing after its reboot. A client that waits for a reply would otherwise send nothing, and so get no reset.
func (c *Cluster) wakeClients(ctx context.Context, n *network, rec record.Network) error {
	gone := map[netip.Addr]bool{}
	for a := range n.suspects {
		if _, served := c.table.View(rec.VNI).Served[a]; !served {
			gone[a] = true
		}
	}
	if len(gone) == 0 {
		return nil
	}
	c.mu.Lock()
	endpoints := maps.Clone(n.endpoints)
	c.mu.Unlock()
	open := 0
	for _, e := range endpoints {
		for _, port := range c.backend.Endpoint(rec, e).ServicePorts {
			sent, err := c.c.SendTCPKeepalives(ctx, port, e.MAC, gone)
			if err != nil {
				return err
			}
			open += sent
		}
	}
	if open == 0 {
		maps.DeleteFunc(n.suspects, func(a netip.Addr, _ time.Time) bool { return gone[a] })
	}
	return nil
}
