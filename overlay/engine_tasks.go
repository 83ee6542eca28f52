package overlay

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/supervise"
)

// Task is what the engine knows of a container: its service in a swarm, or else its names.
type Task struct {
	Service netip.Addr // the address that the engine gave the service; the zero Addr if none
	Slot    int        // the task's number in the service, from 1; 0 if it has none
	// Container is the container's ID, and Network is the network's name.
	Container string   `json:",omitempty"`
	Network   string   `json:",omitempty"`
	Names     []string `json:",omitempty"` // the container's names, its own name first
	// ID is the task's ID in the swarm. It is not saved.
	ID string `json:"-"`
	// Addr is the task's own address. It is not saved.
	Addr netip.Addr `json:"-"`
}

func (t Task) same(o Task) bool {
	return t.ID == o.ID && t.Service == o.Service && t.Slot == o.Slot && t.Container == o.Container && t.Network == o.Network &&
		slices.Equal(t.Names, o.Names)
}

// engineQuery returns the function that queries the engine for tasks or container names, or nil if there is none.
func (c Config) engineQuery() func(ctx context.Context, network string) (map[string]Task, error) {
	if c.Tasks != nil {
		return c.Tasks
	}
	return c.Names
}

// servicesKey is the prefix of the records that saveTasks writes.
const servicesKey = "services/"

// pollSoon schedules a query to the engine after a network's local containers changed. Further changes do not postpone
// the query; mu is held.
func (c *Cluster) pollSoon(n *network) {
	n.poll.Changed(time.Now())
	supervise.Wake(c.tasksChanged)
}

// watchTasks polls the engine for the services and names of local containers, and advertises them.
func (c *Cluster) watchTasks(ctx context.Context) error {
	for {
		c.mu.Lock()
		now, next := time.Now(), time.Now().Add(listing.PollIdle)
		ids := map[uint32]string{}
		for vni, n := range c.networks {
			if len(n.endpoints) == 0 || c.c.Tasks == nil && !n.rec.Options.DNS { // the network needs neither tasks nor names
				continue
			}
			if !n.poll.Due.After(now) {
				ids[vni] = n.rec.ID
			} else if n.poll.Due.Before(next) {
				next = n.poll.Due
			}
		}
		c.mu.Unlock()
		for vni, id := range ids {
			c.readTasks(ctx, vni, id)
		}
		if len(ids) > 0 {
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.tasksChanged:
		case <-time.After(time.Until(next)):
		}
	}
}

// readTasks queries the engine for the tasks or container names of one network, and advertises any change.
func (c *Cluster) readTasks(ctx context.Context, vni uint32, id string) {
	start := time.Now()
	all, err := c.c.engineQuery()(ctx, id)
	if err != nil && ctx.Err() == nil && c.logLimit.Allows(c.c.Log) {
		c.c.Log.WithField("vni", vni).WithError(err).Warn("query the engine for names and service addresses: they stay as they are")
	}
	c.mu.Lock()
	n := c.networks[vni]
	if n == nil {
		c.mu.Unlock()
		return
	}
	mine := map[string]Task{}
	for _, e := range n.endpoints {
		if t, ok := all[e.ID]; ok {
			mine[e.ID] = t
		}
	}
	containers := len(n.endpoints)
	if _, host := n.endpoints[n.rec.Host.ID]; host { // the host's own endpoint is not a container
		containers--
	}
	n.poll.Asked(time.Now(), time.Since(start), len(mine) < containers)
	changed := err == nil && !maps.EqualFunc(n.tasks, mine, Task.same)
	if changed {
		n.tasks = mine
		c.advertise(n)
		n.logMissingIPs(c.c.Log)
	}
	c.mu.Unlock()
	if !changed {
		return
	}
	if err := c.saveTasks(ctx, vni, mine); err != nil && ctx.Err() == nil {
		c.c.Log.WithField("vni", vni).WithError(err).Warn("save the service addresses")
	}
}

// saveTasks saves the engine's response, so that the next process can advertise the same tasks before its first query.
func (c *Cluster) saveTasks(ctx context.Context, vni uint32, tasks map[string]Task) error {
	value, err := json.Marshal(tasks)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	return c.c.Boot.Set(ctx, fmt.Sprintf("%s%d", servicesKey, vni), value)
}

func (c *Cluster) loadTasks(ctx context.Context) error {
	if c.c.engineQuery() == nil {
		return nil
	}
	list, err := c.c.Boot.List(ctx, servicesKey)
	for _, r := range list {
		var vni uint32
		var tasks map[string]Task
		if _, err := fmt.Sscanf(r.Key, servicesKey+"%d", &vni); err == nil && json.Unmarshal(r.Value, &tasks) == nil {
			c.tasks[vni] = tasks // a damaged record is skipped; the next query replaces it
		}
	}
	return err
}
