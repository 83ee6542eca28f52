package overlay

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// lostTasksInterval is the time between two checks of the tasks on unreachable hosts.
	lostTasksInterval = 5 * time.Second
	// minOutage is how long a host must be unreachable before its tasks can be lost. By default, the managers wait that
	// long for a node's heartbeat.
	minOutage = 15 * time.Second
	// suspectTime is how long each check searches for a suspect's connections. After that, slowSearchInterval applies.
	suspectTime        = 10 * time.Minute
	slowSearchInterval = time.Minute
	// keepaliveCount is the number of checks that send a keepalive on a connection that was found. The client's first ACK
	// moves the flow to another task, so no search finds it again, even if that ACK or the reset is lost.
	keepaliveCount = 4
)

// Connection is a container's connection to a service address.
type Connection = struct{ Client, Service netip.AddrPort }

// lostTasks is what one check of a network leaves for the next.
type lostTasks struct {
	suspects   map[netip.Addr]time.Time // when each task was last served on an unreachable host
	searched   time.Time                // when connections were last searched for
	keepalives map[Connection]int       // how many each connection has yet to get
}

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
	if n.lost.suspects == nil {
		n.lost = lostTasks{suspects: map[netip.Addr]time.Time{}, keepalives: map[Connection]int{}}
	}
	for _, b := range backends {
		n.lost.suspects[b.Addr] = time.Now()
	}
	engineErr := c.markLostTasks(ctx, rec, backends)
	wakeErr := c.wakeClients(ctx, n, rec)
	return cmp.Or(engineErr, wakeErr)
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
func (c *Cluster) wakeClients(ctx context.Context, n *network, rec record.Network) (err error) {
	lost := &n.lost
	gone := c.dueSuspects(lost, rec.VNI)
	if len(gone) == 0 && len(lost.keepalives) == 0 {
		return nil
	}
	c.mu.Lock()
	endpoints := maps.Clone(n.endpoints)
	c.mu.Unlock()
	clients := map[datapath.ServicePort]datapath.MAC{}
	for _, e := range endpoints {
		for _, port := range c.backend.Endpoint(rec, e).ServicePorts {
			clients[port] = e.MAC
		}
	}
	if len(gone) > 0 {
		err = c.findConnections(ctx, lost, clients, gone)
	}
	due := lost.takeKeepalives()
	for port, mac := range clients {
		if connections := due[port.Addr]; len(connections) > 0 {
			failure := c.c.SendTCPKeepalives(port, mac, connections)
			err = cmp.Or(err, failure)
		}
	}
	return err
}

// dueSuspects returns the suspects that are gone and due for a search. It drops old ones that are still served.
func (c *Cluster) dueSuspects(lost *lostTasks, vni uint32) map[netip.Addr]bool {
	gone := map[netip.Addr]bool{}
	due := time.Since(lost.searched) >= slowSearchInterval
	for a, seen := range lost.suspects {
		recent := time.Since(seen) <= suspectTime
		if _, served := c.table.View(vni).Served[a]; !served {
			gone[a] = true
			due = due || recent
		} else if !recent {
			delete(lost.suspects, a)
		}
	}
	if !due {
		return nil
	}
	return gone
}

// findConnections schedules keepalives for the connections to the suspects in gone, or drops these if they have none.
func (c *Cluster) findConnections(ctx context.Context, lost *lostTasks, clients map[datapath.ServicePort]datapath.MAC, gone map[netip.Addr]bool) (err error) {
	lost.searched = time.Now()
	open := 0
	for port := range clients {
		found, failure := c.c.TCPConnections(ctx, port, gone)
		err = cmp.Or(err, failure)
		open += len(found)
		for _, connection := range found {
			lost.keepalives[connection] = keepaliveCount
		}
	}
	if open == 0 && err == nil {
		maps.DeleteFunc(lost.suspects, func(a netip.Addr, _ time.Time) bool { return gone[a] })
	}
	return err
}

// takeKeepalives returns the connections that get a keepalive in this check, by the client's address.
func (l *lostTasks) takeKeepalives() map[netip.Addr][]Connection {
	due := map[netip.Addr][]Connection{}
	for c := range l.keepalives {
		due[c.Client.Addr()] = append(due[c.Client.Addr()], c)
		l.keepalives[c]--
		if l.keepalives[c] == 0 {
			delete(l.keepalives, c)
		}
	}
	return due
}
