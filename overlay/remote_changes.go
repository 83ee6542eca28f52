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
	rec       record.Network
	endpoints map[string]record.Endpoint  // of this host, by ID
	macs      map[netip.Addr]datapath.MAC // as containers here may remember them
	conflicts []cluster.Conflict
	disputed  map[cluster.Conflict]time.Time // when each conflict began, including those not reported yet
	tasks     map[string]Task                // what the engine lists, by the endpoint's ID
	ask       listing.Schedule
	// took is how long the last full update of the network took. late means that incremental updates have followed it,
	// so another full update is due.
	took         time.Duration
	late         bool
	elsewhere    map[cluster.HostPort]bool   // ports that containers on other hosts publish; true if no local one does
	lostPorts    map[cluster.HostPort]uint32 // ports lost to another network, with its VNI
	checkedPorts map[cluster.HostPort]uint32 // yields at the last check for conflicts
}

// followPause is the wait before a change that the kernel rejected is retried.
const followPause = 5 * time.Second

// follow passes each change of the Table to the driver until ctx ends.
func (c *Cluster) follow(ctx context.Context, f follower) error {
	again, retry := map[uint32]bool{}, make(chan uint32, 1024)
	for {
		select {
		case <-ctx.Done():
			c.saveLate(ctx)
			return nil
		case vni := <-retry:
			delete(again, vni)
			c.table.MarkDirty(vni)
			continue
		case <-c.table.Changed():
		}
		c.followEncryptedPeers(ctx) // keys first, then the entries that use them
		for _, vni := range c.table.Dirty() {
			if some, ok := c.table.Changes(vni); ok && c.followSome(ctx, f, vni, some) {
				continue
			}
			start := time.Now()
			unread := c.followPolicy(ctx, f, vni)
			if err := cmp.Or(f.Follow(ctx, vni), unread); err != nil && ctx.Err() == nil {
				if c.logLimit.Allows(c.c.Log) {
					c.c.Log.WithError(err).Warnf("follow other hosts: incomplete; retrying in %v", followPause)
				}
				if !again[vni] {
					again[vni] = true
					time.AfterFunc(followPause, func() { retry <- vni })
				}
			}
			c.fitOthers(ctx, f, vni)
			c.after(ctx, vni)
			c.afterPublish(vni)
			c.mu.Lock()
			if n := c.networks[vni]; n != nil {
				n.took, n.late = time.Since(start), ctx.Err() != nil // then it was not saved
			}
			c.mu.Unlock()
		}
	}
}

// A full update, which also saves the network, follows each incremental one. It is delayed by wholeShare times its own
// duration, at most by wholeLate, so that the cost per endpoint does not grow with the network.
const (
	wholeShare = 500
	wholeLate  = time.Second
)

// followSome applies added, changed and removed endpoints incrementally, and reports whether it succeeded.
func (c *Cluster) followSome(ctx context.Context, f follower, vni uint32, some cluster.Changes) bool {
	c.mu.Lock()
	n := c.networks[vni]
	if n == nil {
		c.mu.Unlock()
		return false
	}
	rec := n.rec
	if !n.late {
		n.late = true
		time.AfterFunc(min(wholeShare*n.took, wholeLate), func() { c.table.MarkDirty(vni) })
	}
	c.mu.Unlock()
	now, gone := c.backend.changed(rec, some)
	if err := f.FollowSome(ctx, vni, now, gone, changedParties(some)); err != nil {
		return false // the full update reports the error
	}
	c.mu.Lock()
	moved := n.moves(c.backend, some.Stations)
	c.mu.Unlock()
	c.announce(vni, moved)
	return true
}

// saveLate saves the networks that have changed since their last full update.
func (c *Cluster) saveLate(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	late := map[uint32]*network{}
	c.mu.Lock()
	for vni, n := range c.networks {
		if n.late {
			late[vni] = n
		}
	}
	c.mu.Unlock()
	for vni, n := range late {
		if err := c.save(ctx, vni, n); err != nil {
			c.c.Log.WithField("vni", vni).WithError(err).Warn("save the advertisements of other hosts")
		}
	}
}

// after announces moved addresses to the containers, logs conflicts, and saves the
// advertisements for the next process.
func (c *Cluster) after(ctx context.Context, vni uint32) {
	view := c.table.View(vni)
	var lostPorts map[cluster.HostPort]uint32
	if len(c.published(func(other uint32) bool { return other == vni })) > 0 {
		lostPorts = c.lostPorts(vni)
	}
	taken := c.portConflicts(lostPorts, vni)
	c.mu.Lock()
	n := c.networks[vni]
	var news []cluster.Conflict
	var moved []move
	if n != nil {
		n.checkedPorts = lostPorts
		var more bool
		if news, more = n.trackConflicts(slices.Concat(view.Conflicts, taken), time.Now()); more {
			time.AfterFunc(conflictPause, func() { c.table.MarkDirty(vni) })
		}
		moved = n.moves(c.backend, view.Stations)
		n.forget(view.Stations)
	}
	c.mu.Unlock()
	for _, conflict := range news {
		if c.logLimit.Allows(c.c.Log) {
			c.c.Log.WithField("vni", vni).Warn(conflict)
		}
	}
	c.announce(vni, moved)
	if err := c.save(ctx, vni, n); err != nil && ctx.Err() == nil {
		c.c.Log.WithField("vni", vni).WithError(err).Warn("save the advertisements of other hosts")
	}
}

// save keeps the advertisements of other hosts for the next process. With them it can tell
// forwarding entries from stray ones before it hears from any host.
func (c *Cluster) save(ctx context.Context, vni uint32, n *network) error {
	key := fmt.Sprintf("%s%d", othersKey, vni)
	if n == nil {
		return errors.Join(c.c.Boot.Delete(ctx, key), c.c.Boot.Delete(ctx, fmt.Sprintf("%s%d", servicesKey, vni)))
	}
	var others []cluster.Report
	now := time.Now().UTC()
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

// conflictPause is how long a conflict lasts before it is reported. A host that is heard
// again counts with its last advertisement until it sends a new one: a container that moved
// meanwhile is on both hosts for a moment.
const conflictPause = 2 * time.Second

// trackConflicts compares the conflicts with the previous ones. It returns those to report now, and whether any have
// only just begun.
func (n *network) trackConflicts(list []cluster.Conflict, now time.Time) (news []cluster.Conflict, more bool) {
	before := n.disputed
	n.disputed = map[cluster.Conflict]time.Time{}
	var old []cluster.Conflict
	for _, c := range list {
		since, ok := before[c]
		if !ok {
			since, more = now, true
		}
		n.disputed[c] = since
		if now.Sub(since) < conflictPause {
			continue
		}
		old = append(old, c)
		if !slices.Contains(n.conflicts, c) {
			news = append(news, c)
		}
	}
	n.conflicts = old
	return news, more
}
