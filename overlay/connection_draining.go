package overlay

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/supervise"
)

const (
	// watchRetryDelay is the wait before the engine's events are requested again.
	watchRetryDelay = time.Second
	// quietWatchFailures is how often in a row that request may fail without a warning. The engine starts its plugins
	// before it serves requests.
	quietWatchFailures = 120
)

// drainRequest tells the other nodes which tasks the swarm is about to stop, since only managers can find that out. A
// task never runs again and its ID is never reused, so requests may be repeated and arrive in any order.
type drainRequest struct {
	Drain []string // the IDs of the tasks
}

// followTaskEvents drains the tasks that the swarm is about to stop, and looks for their successors, until ctx ends.
func (c *Cluster) followTaskEvents(ctx context.Context) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	stopping := func(tasks []string) {
		c.drain(tasks)
		requests.Go(func() { c.requestDrain(ctx, tasks) })
	}
	for failures := 0; ; failures++ {
		started := time.Now()
		err := c.c.WatchTasks(ctx, c.pollUnlistedTasks, stopping)
		if !supervise.Sleep(ctx, watchRetryDelay) {
			return nil
		}
		if time.Since(started) > time.Minute { // the request had succeeded
			failures = 0
		}
		if failures == quietWatchFailures {
			c.c.Log.WithError(err).Warn("follow the engine's events: tasks may get new connections while they stop")
		}
	}
}

// pollUnlistedTasks schedules a query for each network with a container that the engine has not listed yet. Once a task
// is healthy, the swarm may stop its predecessor.
func (c *Cluster) pollUnlistedTasks() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.networks {
		if len(n.tasks) < len(n.endpoints) {
			c.pollSoon(n)
		}
	}
}

// requestDrain sends a drainRequest to all other nodes. It does not retry, because WatchTasks repeats its calls.
func (c *Cluster) requestDrain(ctx context.Context, tasks []string) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	request, _ := json.Marshal(drainRequest{tasks}) // strings always encode
	hosts, _, _ := c.Hosts()                        // without a cluster, there are no hosts
	var requests sync.WaitGroup
	for id, name := range hosts {
		requests.Go(func() {
			if _, err := c.Ask(ctx, id, request); err != nil {
				c.c.Log.WithError(err).Debugf("tell host %s which tasks stop", name)
			}
		})
	}
	requests.Wait()
}

// ServeSwarmRequest handles a request of another node of the swarm. It returns the response, or nil if the request is
// malformed.
func (c *Cluster) ServeSwarmRequest(request []byte) []byte {
	var r drainRequest
	if json.Unmarshal(request, &r) != nil {
		return nil
	}
	c.drain(r.Drain)
	return []byte("{}")
}

// drain advertises that tasks want no new connections. It ignores the tasks of other nodes.
func (c *Cluster) drain(tasks []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.networks {
		draining := map[string]bool{}
		for endpoint, t := range n.tasks {
			if n.draining[endpoint] || t.ID != "" && slices.Contains(tasks, t.ID) {
				draining[endpoint] = true
			}
		}
		if !maps.Equal(n.draining, draining) {
			n.draining = draining
			c.advertise(n)
		}
	}
}
