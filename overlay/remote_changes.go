package overlay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/listing"
)

// network is what the Cluster keeps about one overlay network.
type network struct {
	rec           record.Network
	endpoints     map[string]record.Endpoint  // this host's endpoints, by ID
	macs          map[netip.Addr]datapath.MAC // the MAC addresses that local containers may have cached
	conflicts     []cluster.Conflict
	conflictSince map[cluster.Conflict]time.Time // when each conflict began, including those not reported yet
	tasks         map[string]Task                // the tasks that the engine lists, by endpoint ID
	draining      map[string]bool                // the tasks that the swarm is about to stop, by endpoint ID
	poll          listing.Schedule
	// fullUpdateTime is the duration of the network's last full update. fullUpdateDue means that incremental updates
	// have followed, so another full update is due.
	fullUpdateTime time.Duration
	fullUpdateDue  bool
	remotePorts    map[cluster.HostPort]bool   // ports that remote containers publish; true if no local container does too
	lostPorts      map[cluster.HostPort]uint32 // published ports that another network has won, with that network's VNI
	checkedPorts   map[cluster.HostPort]uint32 // the value of lostPorts at the last check for conflicts
	lost           lostTasks                   // only watchLostTasks uses it
}

// followRetryDelay is the wait before a change that the kernel rejected is retried.
const followRetryDelay = 5 * time.Second

// follow passes each change of the Table to the driver until ctx ends.
func (c *Cluster) follow(ctx context.Context, f follower) error {
	again, retry := map[uint32]bool{}, make(chan uint32, 1024)
	for {
		select {
		case <-ctx.Done():
			c.savePending(ctx)
			return nil
		case vni := <-retry:
			delete(again, vni)
			c.table.MarkDirty(vni)
			continue
		case <-c.table.Changed():
		}
		c.followEncryptedPeers(ctx) // install the keys before the entries that use them
		for _, vni := range c.table.Dirty() {
			if changes, ok := c.table.Changes(vni); ok && c.followEndpoints(ctx, f, vni, changes) {
				continue
			}
			start := time.Now()
			policyErr := c.followPolicy(ctx, f, vni)
			vpnErr := c.learnNewMembers(ctx, vni)
			if err := cmp.Or(f.Follow(ctx, vni), policyErr, vpnErr); err != nil && ctx.Err() == nil {
				if c.logLimit.Allows(c.c.Log) {
					c.c.Log.WithError(err).Warnf("follow other hosts: incomplete; retrying in %v", followRetryDelay)
				}
				if !again[vni] {
					again[vni] = true
					time.AfterFunc(followRetryDelay, func() { retry <- vni })
				}
			}
			c.fitOthers(ctx, f, vni)
			c.afterFullUpdate(ctx, vni)
			c.afterPublish(vni)
			c.mu.Lock()
			if n := c.networks[vni]; n != nil {
				n.fullUpdateTime, n.fullUpdateDue = time.Since(start), ctx.Err() != nil // a canceled update has not saved the network
			}
			c.mu.Unlock()
		}
	}
}

// Each incremental update is followed by a full update, which also saves the network. The full update is delayed by
// fullUpdateFactor times its own duration, at most by maxFullUpdateDelay, so that the cost per endpoint does not grow
// with the network.
const (
	fullUpdateFactor   = 500
	maxFullUpdateDelay = time.Second
)

// followEndpoints applies added, changed and removed endpoints incrementally, and reports whether it succeeded.
func (c *Cluster) followEndpoints(ctx context.Context, f follower, vni uint32, changes cluster.Changes) bool {
	c.mu.Lock()
	n := c.networks[vni]
	if n == nil {
		c.mu.Unlock()
		return false
	}
	rec := n.rec
	if !n.fullUpdateDue {
		n.fullUpdateDue = true
		time.AfterFunc(min(fullUpdateFactor*n.fullUpdateTime, maxFullUpdateDelay), func() { c.table.MarkDirty(vni) })
	}
	c.mu.Unlock()
	now, gone := c.backend.changed(rec, changes)
	if err := f.FollowSome(ctx, vni, now, gone, changedParties(changes)); err != nil {
		return false // the full update reports the error
	}
	c.mu.Lock()
	moved := n.moves(c.backend, changes.MACs)
	c.mu.Unlock()
	c.announce(vni, moved)
	return true
}

// savePending saves the networks that have changed since their last full update.
func (c *Cluster) savePending(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	pending := map[uint32]*network{}
	c.mu.Lock()
	for vni, n := range c.networks {
		if n.fullUpdateDue {
			pending[vni] = n
		}
	}
	c.mu.Unlock()
	for vni, n := range pending {
		if err := c.save(ctx, vni, n); err != nil {
			c.c.Log.WithField("vni", vni).WithError(err).Warn("save the advertisements of other hosts")
		}
	}
}

// afterFullUpdate announces moved addresses to the containers, logs conflicts, and saves the
// advertisements for the next process.
func (c *Cluster) afterFullUpdate(ctx context.Context, vni uint32) {
	view := c.table.View(vni)
	var lostPorts map[cluster.HostPort]uint32
	if len(c.published(func(other uint32) bool { return other == vni })) > 0 {
		lostPorts = c.lostPorts(vni)
	}
	taken := c.portConflicts(lostPorts, vni)
	c.mu.Lock()
	n := c.networks[vni]
	var newConflicts []cluster.Conflict
	var moved []move
	if n != nil {
		n.checkedPorts = lostPorts
		var more bool
		newConflicts, more = n.trackConflicts(slices.Concat(view.Conflicts, taken), time.Now())
		if more {
			time.AfterFunc(conflictDelay, func() { c.table.MarkDirty(vni) })
		}
		moved = n.moves(c.backend, view.MACs)
		n.forget(view.MACs)
	}
	c.mu.Unlock()
	for _, conflict := range newConflicts {
		if c.logLimit.Allows(c.c.Log) {
			c.c.Log.WithField("vni", vni).Warn(conflict)
		}
	}
	c.announce(vni, moved)
	if err := c.save(ctx, vni, n); err != nil && ctx.Err() == nil {
		c.c.Log.WithField("vni", vni).WithError(err).Warn("save the advertisements of other hosts")
	}
}

// save stores the advertisements of other hosts. The next process needs them to tell valid forwarding entries from
// stale ones before it hears from any host.
func (c *Cluster) save(ctx context.Context, vni uint32, n *network) error {
	key := fmt.Sprintf("%s%d", advertisementsKey, vni)
	if n == nil && !c.isRouted(vni) {
		return errors.Join(c.c.Boot.Delete(ctx, key), c.c.Boot.Delete(ctx, fmt.Sprintf("%s%d", servicesKey, vni)))
	}
	var others []cluster.Report
	now := c.table.Now().UTC()
	for _, k := range c.table.Reports() {
		if k.Advertisement.VNI == vni && k.Advertisement.Host != c.c.Host {
			k.Saved = now
			others = append(others, k)
		}
	}
	value, err := json.Marshal(others)
	if err != nil {
		return fmt.Errorf("encode %s: %w", key, err)
	}
	return c.c.Boot.Set(ctx, key, value)
}

// conflictDelay is how long a conflict must last before it is reported. When an unreachable host returns, its old
// advertisement applies until it sends a new one, so a container that moved in the meantime briefly appears on both
// hosts.
const conflictDelay = 2 * time.Second

// trackConflicts compares the current conflicts with the previous ones. It returns the conflicts to report now, and
// whether any conflict has only just begun.
func (n *network) trackConflicts(list []cluster.Conflict, now time.Time) (newConflicts []cluster.Conflict, more bool) {
	before := n.conflictSince
	n.conflictSince = map[cluster.Conflict]time.Time{}
	var old []cluster.Conflict
	for _, c := range list {
		since, ok := before[c]
		if !ok {
			since, more = now, true
		}
		n.conflictSince[c] = since
		if now.Sub(since) < conflictDelay {
			continue
		}
		old = append(old, c)
		if !slices.Contains(n.conflicts, c) {
			newConflicts = append(newConflicts, c)
		}
	}
	n.conflicts = old
	return newConflicts, more
}
