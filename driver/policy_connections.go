package driver

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// The firewall records connections by address, and addresses are reused. So the driver reads them regularly, whenever a
// container comes or goes on any host, and before a policy changes. The lists are in memory only.

// readInterval is the longest time between two reads while a network records, and minReadPause the shortest.
const readInterval, minReadPause = 10 * time.Second, 100 * time.Millisecond

// recordings has the connection lists of the networks.
type recordings struct {
	due chan struct{} // due wakes RecordConnections.

	// reading is held during a read of the firewall, and guards counters. It comes before Driver.mu.
	reading  sync.Mutex
	counters connections.Counters

	// mu guards byNetwork. It is held while a read is resolved, so nothing takes it under Driver.mu.
	mu        sync.Mutex
	byNetwork map[string]*recording

	proxied proxiedConnections
}

// recording is the list of one network.
type recording struct {
	since, ended time.Time
	directory    connections.Directory // directory is that of the last read.
	list         connections.List
	refused      uint64
}

// recordedNetwork is what a read needs to know about a network.
type recordedNetwork struct {
	rec    record.Network
	bridge string
	local  []connections.Local
	onLink []netip.Prefix
	until  time.Time
}

// RecordConnections reads the recorded connections, and ends the recordings whose time is up, until ctx ends.
func (d *Driver) RecordConnections(ctx context.Context) error {
	for {
		start := time.Now()
		err := d.readConnections(ctx)
		pause := max(minReadPause, 10*time.Since(start))
		if err = join(err, d.endExpiredRecordings(ctx)); err != nil && ctx.Err() == nil {
			d.log.WithError(err).Debug("read the recorded connections")
		}
		if !supervise.Sleep(ctx, min(pause, readInterval)) {
			return nil
		}
		var next <-chan time.Time
		if wait, ok := d.untilNextRead(); ok {
			next = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-d.recordings.due:
		case <-next:
		}
	}
}

// untilNextRead returns the time until the next regular read, or false if no network records.
func (d *Driver) untilNextRead() (wait time.Duration, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	wait = readInterval
	for _, n := range d.networks {
		ok = ok || n.rec.Records()
		if left := n.recordUntil.Sub(d.now()); n.rec.Watched && left > 0 {
			wait = min(wait, left)
		}
	}
	return wait, ok
}

// readConnections adds to the lists what the firewall and the proxy have recorded since the last call.
func (d *Driver) readConnections(ctx context.Context) error {
	r := &d.recordings
	r.reading.Lock()
	defer r.reading.Unlock()
	networks := d.recordedNetworks()
	now := d.now()
	if !r.follow(networks, now) {
		return nil
	}
	entries, err := d.kernel.Attempts(ctx)
	if err != nil {
		return err
	}
	var hostAddrs map[string][]netip.Prefix
	if len(entries) > 0 || !r.proxied.isEmpty() {
		if hostAddrs, err = d.allHostAddresses(ctx); err != nil {
			return err
		}
	}
	networks = d.recordedNetworks() // A container may have started during the read.
	others, bridges := containersOf(networks)
	changes := r.counters.Changes(entries, now)
	r.proxied.moveTo(changes)
	for _, n := range networks {
		if n.rec.Records() {
			directory := connections.NewDirectory(n.rec, n.local, d.remoteMembers(n.rec))
			resolver := connections.Resolver{Now: directory, Bridge: n.bridge, HostAddrs: hostAddrs, Others: others, Bridges: bridges}
			r.add(n.rec.ID, resolver, connections.NewJudge(n.rec.Options.Policy, d.verdictContext(n.rec, n.onLink)), changes, now)
		}
	}
	return nil
}

// containersOf returns the containers that other networks can reach, by address, and the bridge of each container's port.
func containersOf(networks []recordedNetwork) (byAddr map[netip.Addr]connections.Local, bridges map[string]string) {
	byAddr, bridges = map[netip.Addr]connections.Local{}, map[string]string{}
	for _, n := range networks {
		if mode.Switched(n.rec) { // The host does not route to it, so others may have its addresses.
			continue
		}
		for _, c := range n.local {
			bridges[record.HostEnd(c.ID)] = n.bridge
			for _, a := range c.Addrs {
				byAddr[a.Addr()] = c
			}
		}
	}
	return byAddr, bridges
}

// recordedNetworks returns all networks with their containers, or only the networks if none records.
func (d *Driver) recordedNetworks() (list []recordedNetwork) {
	d.mu.Lock()
	defer d.mu.Unlock()
	anyRecords := slices.ContainsFunc(slices.Collect(maps.Values(d.networks)), func(n *network) bool { return n.rec.Records() })
	for _, n := range d.networks {
		if n.deleting {
			continue
		}
		x := recordedNetwork{rec: n.rec, onLink: n.table.Load().OnLink(), until: n.recordUntil}
		if len(n.state.Bridges) > 0 {
			x.bridge = n.state.Bridges[0].Name
		}
		for _, e := range n.endpoints {
			if anyRecords && e.holdsLocked() {
				x.local = append(x.local, connections.Local{Endpoint: e.rec, Name: e.nameLocked(), OtherAddrs: e.siblingAddrs})
			}
		}
		list = append(list, x)
	}
	return list
}

// allHostAddresses returns the host's addresses by interface, also those on weft's own links.
func (d *Driver) allHostAddresses(ctx context.Context) (map[string][]netip.Prefix, error) {
	foreign, err := d.cachedHostAddresses(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string][]netip.Prefix{}
	maps.Copy(all, foreign)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		for _, b := range n.state.Bridges {
			if !b.Existing {
				all[b.Name] = b.Addrs
			}
		}
		for _, c := range n.state.Children {
			all[c.Name] = c.Addrs
		}
	}
	return all, nil
}

// remoteMembers returns the containers of a network on other hosts.
func (d *Driver) remoteMembers(n record.Network) []matrix.Member {
	if n.VNI != 0 {
		return d.cluster.Members(n.VNI)
	}
	return d.routed.RoutedMembers(n.ID)
}

func (d *Driver) verdictContext(n record.Network, onLink []netip.Prefix) connections.Context {
	return connections.Context{
		OwnDNS: n.Options.DNS, EgressAllow: len(n.Options.EgressAllow) > 0,
		RoutedSubnets: n.RoutedSubnets(), SharesGroups: d.sharesGroups(n), OnLink: onLink,
	}
}

// follow begins, ends and drops the lists as the networks have changed. It reports whether any network records.
func (r *recordings) follow(networks []recordedNetwork, now time.Time) (anyRecords bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := map[string]*recording{}
	for _, n := range networks {
		x := r.byNetwork[n.rec.ID]
		switch records := n.rec.Records(); {
		case records && x == nil:
			x = &recording{since: now}
		case records && !x.ended.IsZero(): // The list starts anew, because it must not have a gap.
			x = &recording{since: now, refused: x.refused}
		case x == nil:
			continue
		case !records && x.ended.IsZero():
			x.ended = now
		}
		kept[n.rec.ID] = x
		anyRecords = anyRecords || x.ended.IsZero()
	}
	r.byNetwork = kept
	return anyRecords
}

// add adds the changes that concern a network to its list.
func (r *recordings) add(id string, resolver connections.Resolver, judge connections.Judge, changes map[datapath.Attempt]uint64, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.byNetwork[id]
	if x == nil { // The network is newer than this read.
		return
	}
	resolver.Before, x.directory = x.directory, resolver.Now
	x.refused += x.list.AddAttempts(changes, resolver, judge, now)
}

// Connections returns what each network has recorded up to now, sorted by ID.
func (d *Driver) Connections(ctx context.Context) ([]connections.Network, error) {
	if err := d.readConnections(ctx); err != nil {
		return nil, err
	}
	prefixes, err := d.onLinkPrefixes(ctx) // The policy in effect may not need them, but another one can.
	if err != nil {
		return nil, err
	}
	now, list := d.now(), []connections.Network{}
	for _, n := range d.recordedNetworks() {
		shown := connections.Network{
			ID: n.rec.ID, VNI: n.rec.VNI, Host: d.hostName, Recording: n.rec.Records(), Connections: []connections.Connection{},
			Context: d.verdictContext(n.rec, policy.PublicPrefixes(prefixes)),
		}
		if n.rec.Watched && n.rec.Options.Policy.Zero() {
			shown.Until, shown.FastPathOff = clock.Date(n.until, now), d.hasFastPathUnlessWatched(n.rec)
		}
		if d.recordings.fill(&shown, now) {
			shown.Unseen = append(connections.Unseen(n.rec), shown.Unseen...)
		}
		list = append(list, shown)
	}
	slices.SortFunc(list, func(a, b connections.Network) int { return strings.Compare(a.ID, b.ID) })
	return list, nil
}

// fill copies a network's list, and reports whether it has one.
func (r *recordings) fill(n *connections.Network, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.byNetwork[n.ID]
	if x == nil {
		return false
	}
	x.list.Fill(n, now)
	n.Since, n.Refused = clock.Date(x.since, now), x.refused
	if !x.ended.IsZero() {
		n.Until = clock.Date(x.ended, now)
	}
	return true
}

// RefusedConnections returns how many attempts the policies have refused since the plugin's start, by network ID. It
// has each network that records or has recorded.
func (d *Driver) RefusedConnections() map[string]uint64 {
	r := &d.recordings
	r.mu.Lock()
	defer r.mu.Unlock()
	refused := make(map[string]uint64, len(r.byNetwork))
	for id, x := range r.byNetwork {
		refused[id] = x.refused
	}
	return refused
}
