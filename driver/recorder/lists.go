package recorder

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/datapath"
)

// recording is the list of one network.
type recording struct {
	since, ended time.Time
	directory    connections.Directory // directory is that of the last read.
	list         connections.List
	refused      uint64
}

// read adds to the lists what the firewall and the proxy have recorded since the last call.
func (r *Recorder) read(ctx context.Context) error {
	r.reading.Lock()
	defer r.reading.Unlock()
	now := r.c.Now()
	if !r.follow(r.c.Networks.List(), now) {
		return nil
	}
	entries, err := r.c.Host.Attempts(ctx)
	if err != nil {
		return err
	}
	var hostAddrs map[string][]netip.Prefix
	if len(entries) > 0 || !r.proxied.isEmpty() {
		if hostAddrs, err = r.c.Host.Addresses(ctx); err != nil {
			return err
		}
	}
	networks := r.c.Networks.List() // A container may have started during the read.
	others, bridges := containersOf(networks)
	changes := r.counters.Changes(entries, now)
	r.proxied.moveTo(changes)
	probes := r.runningProbes(now)
	for _, n := range networks {
		if n.Records() {
			directory := connections.NewDirectory(n.Network, n.Local, r.c.Networks.RemoteMembers(n.Network))
			resolver := connections.Resolver{
				Now: directory, Bridge: n.Bridge, HostAddrs: hostAddrs, Others: others, Bridges: bridges, Probes: probes, Entries: entries,
			}
			r.add(n.ID, resolver, connections.NewJudge(n.Options.Policy, n.verdictContext(n.OnLink)), changes, now)
		}
	}
	return nil
}

// containersOf returns the containers that other networks can reach, by address, and the bridge of each container's port.
func containersOf(networks []Network) (byAddr map[netip.Addr]connections.Local, bridges map[string]string) {
	byAddr, bridges = map[netip.Addr]connections.Local{}, map[string]string{}
	for _, n := range networks {
		if mode.Switched(n.Network) { // The host does not route to it, so others may have its addresses.
			continue
		}
		for _, c := range n.Local {
			bridges[record.HostEnd(c.ID)] = n.Bridge
			for _, a := range c.Addrs {
				byAddr[a.Addr()] = c
			}
		}
	}
	return byAddr, bridges
}

func (n Network) verdictContext(onLink []netip.Prefix) connections.Context {
	return connections.Context{
		OwnDNS: n.Options.DNS, EgressAllow: len(n.Options.EgressAllow) > 0,
		RoutedSubnets: n.RoutedSubnets(), SharesGroups: n.SharesGroups, OnLink: onLink,
	}
}

// follow begins, ends and drops the lists as the networks have changed. It reports whether any network records.
func (r *Recorder) follow(networks []Network, now time.Time) (anyRecords bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := map[string]*recording{}
	for _, n := range networks {
		x := r.byNetwork[n.ID]
		switch records := n.Records(); {
		case records && x == nil:
			x = &recording{since: now}
		case records && !x.ended.IsZero(): // The list starts anew, because it must not have a gap.
			x = &recording{since: now, refused: x.refused}
		case x == nil:
			continue
		case !records && x.ended.IsZero():
			x.ended = now
		}
		kept[n.ID] = x
		anyRecords = anyRecords || x.ended.IsZero()
	}
	r.byNetwork = kept
	return anyRecords
}

// add adds the changes that concern a network to its list.
func (r *Recorder) add(id string, resolver connections.Resolver, judge connections.Judge, changes map[datapath.Attempt]uint64, now time.Time) {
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
func (r *Recorder) Connections(ctx context.Context) ([]connections.Network, error) {
	if err := r.read(ctx); err != nil {
		return nil, err
	}
	prefixes, err := r.c.Host.OnLinkPrefixes(ctx) // The policy in effect may not need them, but another one can.
	if err != nil {
		return nil, err
	}
	now, list := r.c.Now(), []connections.Network{}
	for _, n := range r.c.Networks.List() {
		shown := connections.Network{
			ID: n.ID, VNI: n.VNI, Host: r.c.HostName, Recording: n.Records(), Connections: []connections.Connection{},
			Context: n.verdictContext(policy.PublicPrefixes(prefixes)),
		}
		if n.Watched && n.Options.Policy.Zero() {
			shown.Until, shown.FastPathOff = clock.Date(r.endOf(n.ID), now), n.FastPathOff
		}
		if r.fill(&shown, now) {
			shown.Unseen = append(connections.Unseen(n.Network), shown.Unseen...)
		}
		list = append(list, shown)
	}
	slices.SortFunc(list, func(a, b connections.Network) int { return strings.Compare(a.ID, b.ID) })
	return list, nil
}

// fill copies a network's list, and reports whether it has one.
func (r *Recorder) fill(n *connections.Network, now time.Time) bool {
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

// Refused returns how many attempts the policies have refused since the plugin's start, by network ID. It
// has each network that records or has recorded.
func (r *Recorder) Refused() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	refused := make(map[string]uint64, len(r.byNetwork))
	for id, x := range r.byNetwork {
		refused[id] = x.refused
	}
	return refused
}
