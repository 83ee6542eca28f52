package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

// warning is a cluster.Warning with the time at which it last occurred.
type warning struct {
	cluster.Warning
	last time.Time
}

const (
	maxWarnings = 64
	// warningAge is how long a warning is shown after it last occurred. Hosts retransmit unacknowledged messages every
	// few seconds; in a cluster of several hundred, a host tries each missing host once a minute.
	warningAge = 2 * time.Minute
)

// warn records a warning; mu is not held.
func (g *Gossip) warn(t cluster.Warning) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.warnLocked(t)
}

// warnLocked records a warning; mu is held.
func (g *Gossip) warnLocked(of cluster.Warning) {
	now := time.Now()
	t := g.warnings[of.Peer]
	if t == nil || t.Reason != of.Reason {
		if t == nil && len(g.warnings) >= maxWarnings {
			g.pruneWarnings()
		}
		if t == nil && len(g.warnings) >= maxWarnings {
			return // drop the new warning, because the list of warnings is full
		}
		of.Since = now.UTC()
		t = &warning{Warning: of}
		g.warnings[of.Peer] = t
	}
	t.ID, t.Member, t.Seed, t.last = of.ID, of.Member, of.Seed, now
}

// missing records which configured peers are not members, and why.
func (g *Gossip) missing() {
	g.mu.Lock()
	defer g.mu.Unlock()
	there := g.own() // members behind NAT count as present too, because PEERS may be the same on all hosts
	for _, p := range g.peers {
		for _, n := range p.nodes {
			for _, a := range p.addrs(n) {
				there[a] = true
			}
		}
	}
	for text, s := range g.seeds {
		if g.isVacant(s) {
			g.dropSeedWarning(s)
			g.markForeign(s)
			continue
		}
		s.foreign = netip.AddrPort{}
		id, member := "", ""
		reason, remedy := "its name cannot be looked up", "correct the name in PEERS, or this host's DNS"
		if s.failed != "" {
			reason += ": " + s.failed
		} else if !s.at.IsZero() {
			reason = "its name has no address of the family that this host's has, " + g.bind.Addr().String()
			remedy = "name it in PEERS by an address of that family"
		}
		for _, a := range s.addrs {
			if there[a] {
				reason = ""
				break
			}
			reason = fmt.Sprintf("it does not answer at %s, tcp and udp", a)
			remedy = "start weft there, and open the port on both hosts; if it will not return: weft cluster forget " + s.host
			id = cmp.Or(id, g.at(a))
			member = g.former[id].Name
			if g.hasOtherPassword(a.Addr().String()) {
				reason, remedy, member = otherPassword, samePassword, ""
				break
			}
		}
		if reason == "" {
			delete(g.warnings, text)
			continue
		}
		g.warnLocked(cluster.Warning{Peer: text, ID: id, Member: member, Reason: reason, Remedy: remedy, Seed: true})
	}
}

// markForeign notes whether a host of another cluster answers at a vacant seed; mu is held.
func (g *Gossip) markForeign(s *seed) {
	for _, a := range s.addrs {
		if g.hasOtherPassword(a.Addr().String()) {
			s.foreign = a
		}
	}
}

// dropSeedWarning removes the warning that a seed does not answer; mu is held.
func (g *Gossip) dropSeedWarning(s *seed) {
	if t := g.warnings[s.text]; t != nil && t.Seed {
		delete(g.warnings, s.text)
	}
}

// dropPasswordWarnings removes the warnings about another password at a member's addresses; mu is held.
func (g *Gossip) dropPasswordWarnings(addrs []netip.AddrPort) {
	for _, a := range addrs {
		if host := a.Addr().String(); g.hasOtherPassword(host) {
			delete(g.warnings, host)
		}
	}
}

// hasOtherPassword reports whether a peer has recently shown another password; mu is held.
func (g *Gossip) hasOtherPassword(peer string) bool {
	t := g.warnings[peer]
	return t != nil && t.Reason == otherPassword && time.Since(t.last) < warningAge
}

// refuse reports a rejected advertisement.
func (g *Gossip) refuse(m message, err error) {
	about := "host " + m.From
	g.mu.Lock()
	if p := g.peers[m.From]; p != nil && p.name != "" {
		about = "host " + p.name
	}
	g.mu.Unlock()
	t := cluster.Warning{Peer: about, ID: m.From, Reason: err.Error()}
	if errors.Is(err, cluster.ErrAhead) {
		t.Remedy = "set the clocks of both hosts"
	}
	g.warn(t)
	if g.shouldLog("advertisement " + m.From) {
		g.log.WithField("remedy", t.Remedy).Warnf("rejected an advertisement from %s: %v", about, err)
	}
}

// pruneWarnings removes warnings that no longer occur; mu is held.
func (g *Gossip) pruneWarnings() {
	maps.DeleteFunc(g.warnings, func(_ string, t *warning) bool { return time.Since(t.last) > warningAge })
}

// Warnings returns the current warnings about peers, sorted by peer.
func (g *Gossip) Warnings() []cluster.Warning {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pruneWarnings()
	var list []cluster.Warning
	for _, t := range g.warnings {
		list = append(list, t.Warning)
	}
	list = slices.Concat(list, g.duplicatesLocked(), g.exclusionWarningsLocked())
	slices.SortFunc(list, func(a, b cluster.Warning) int { return cmp.Compare(a.Peer, b.Peer) })
	return list
}

// shouldLog reports whether to log the line with this key: not if it was logged within the last hour, or if the rate
// limit is reached.
func (g *Gossip) shouldLog(line string) bool {
	g.mu.Lock()
	if t, ok := g.logged[line]; ok && time.Since(t) < time.Hour {
		g.mu.Unlock()
		return false
	}
	if len(g.logged) >= 256 { // limit the map, because a sender can forge any number of source addresses
		clear(g.logged)
	}
	g.logged[line] = time.Now()
	g.mu.Unlock()
	return g.logAllowed()
}

// logAllowed limits the log lines that other hosts can cause; mu is not held.
func (g *Gossip) logAllowed() bool { return g.logLimit.Allows(g.log) }
