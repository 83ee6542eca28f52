package overlay

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

// Task is what the engine knows of a container: its service in a swarm, or else its names.
type Task struct {
	Service netip.Addr // the address that the engine gave the service; the zero Addr if none
	Slot    int        // its number in the service, from 1; 0 if it has none
	// Container is its ID, and Network the name of the network.
	Container string   `json:",omitempty"`
	Network   string   `json:",omitempty"`
	Names     []string `json:",omitempty"` // the container's own first
}

func (t Task) same(o Task) bool {
	return t.Service == o.Service && t.Slot == o.Slot && t.Container == o.Container && t.Network == o.Network && slices.Equal(t.Names, o.Names)
}

// ask returns the function that asks the engine, or nil.
func (c Config) ask() func(ctx context.Context, network string) (map[string]Task, error) {
	if c.Tasks != nil {
		return c.Tasks
	}
	return c.Names
}

// The engine lists a task once it runs or is healthy, but sends no notification. So weft polls a network while
// containers are missing from the list: often after a change, then with a backoff. Once all are listed, it polls a few
// more times in the first minute: if a service was replaced by one of the same name, the engine gives the new tasks
// the old address until all nodes have caught up. Then polling stops, because each query makes the engine log errors
// about its own ingress network.
const (
	askEngineSoon  = 100 * time.Millisecond
	askEngineMost  = 30 * time.Second
	askEngineIdle  = 24 * time.Hour
	askEngineAgain = time.Second // with all in the list; each pause is then three times what has passed
	askEngineSure  = time.Minute
	servicesKey    = "services/"
)

// pollSchedule says when to query the engine about a network.
type pollSchedule struct{ changed, due time.Time }

// again schedules the next query. took is the duration of the last one, and missing is true if the engine's list
// lacked containers.
func (a *pollSchedule) again(now time.Time, took time.Duration, missing bool) {
	if a.changed.IsZero() { // the first question after the start
		a.changed = now
	}
	passed, pause := now.Sub(a.changed), askEngineIdle
	switch {
	case missing:
		pause = min(max(askEngineSoon, passed/4, 10*took), askEngineMost)
	case passed < askEngineSure:
		pause = max(askEngineAgain, 3*passed)
	}
	a.due = now.Add(pause)
}

// pollSoon schedules a query to the engine after a network's local containers changed. Further changes do not postpone
// it; mu is held.
func (c *Cluster) pollSoon(n *network) {
	n.ask.changed = time.Now()
	if soon := n.ask.changed.Add(askEngineSoon); n.ask.due.After(soon) || n.ask.due.IsZero() {
		n.ask.due = soon
	}
	cluster.Wake(c.served)
}

// watchTasks polls the engine for the services and names of local containers, and advertises them.
func (c *Cluster) watchTasks(ctx context.Context) error {
	for {
		c.mu.Lock()
		now, next := time.Now(), time.Now().Add(askEngineIdle)
		ids := map[uint32]string{}
		for vni, n := range c.networks {
			if len(n.endpoints) == 0 || c.c.Tasks == nil && !n.rec.Options.DNS { // nobody asks for its names
				continue
			}
			if !n.ask.due.After(now) {
				ids[vni] = n.rec.ID
			} else if n.ask.due.Before(next) {
				next = n.ask.due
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
		case <-c.served:
		case <-time.After(time.Until(next)):
		}
	}
}

// readTasks asks the engine about one network.
func (c *Cluster) readTasks(ctx context.Context, vni uint32, id string) {
	start := time.Now()
	all, err := c.c.ask()(ctx, id)
	if err != nil && ctx.Err() == nil && c.logLimit.Allows(c.c.Log) {
		c.c.Log.WithField("vni", vni).WithError(err).Warn("ask the engine for names and service addresses: they stay as they are")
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
	if _, host := n.endpoints[n.rec.Host.ID]; host { // the host itself
		containers--
	}
	n.ask.again(time.Now(), time.Since(start), len(mine) < containers)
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

// saveTasks saves the engine's answer, so that the next process advertises the same until it has asked again.
func (c *Cluster) saveTasks(ctx context.Context, vni uint32, tasks map[string]Task) error {
	value, err := json.Marshal(tasks)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	return c.c.Boot.Set(ctx, fmt.Sprintf("%s%d", servicesKey, vni), value)
}

func (c *Cluster) loadTasks(ctx context.Context) error {
	if c.c.ask() == nil {
		return nil
	}
	list, err := c.c.Boot.List(ctx, servicesKey)
	for _, r := range list {
		var vni uint32
		var tasks map[string]Task
		if _, err := fmt.Sscanf(r.Key, servicesKey+"%d", &vni); err == nil && json.Unmarshal(r.Value, &tasks) == nil {
			c.tasks[vni] = tasks // a damaged record only costs time
		}
	}
	return err
}
