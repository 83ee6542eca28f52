package paths

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

const (
	// trialTime is how long a new path may stay without a reply. Both sides initiate, so one round trip is enough.
	trialTime = 4 * time.Second
	// Beat is the heartbeat interval: each host sends to every other at least this often.
	Beat = 10 * time.Second
	// deadTime is how long nothing may arrive from a host before its path counts as dead.
	deadTime = 2*Beat + time.Second
	// maxUnanswered is for how many seconds this host may send through a relay without a reply before it tries another
	// relay.
	maxUnanswered = 3
	// holdDownTime is how long a relay that failed is not tried again.
	holdDownTime = time.Minute
	// probeInterval is the time between two probes, which are empty packets, to a host without a direct path. See the
	// relay rules in internal/kernel/nft/ruleset.
	probeInterval = 5 * time.Second
	// maxProbeInterval is the longest time between two probes. WireGuard itself sends empty packets after each
	// handshake, every two minutes.
	maxProbeInterval = 2 * time.Minute
	// probeRotation is how long probes go to one address of a host before they go to the next.
	probeRotation = 30 * time.Second
	// sessionLifetime is for how long WireGuard uses the keys of a handshake.
	sessionLifetime = 3 * time.Minute
	// maxCandidates is the number of addresses at which a host is probed.
	maxCandidates = 4
)

// Finder tracks the path of encrypted packets to each other host, and the pairs that this host relays. The zero value
// is ready to use.
type Finder struct {
	// found is the last result of Relay, or nil. Handlers of engine requests read it without mu, because mu is held
	// during kernel calls.
	found atomic.Pointer[Findings]

	mu               sync.Mutex
	hosts            map[datapath.Key]*peerPath
	counted          time.Time          // when the bytes sent were last compared
	disconnected     map[pair]time.Time // the time at which each pair of hosts lost its direct path
	relays           []cluster.Relay
	sourceAddrs      map[netip.Addr]netip.Addr // the cache of this host's source address toward each other host
	sourceAddrsReset time.Time                 // when the cache of source addresses was last reset
}

// Findings is the result of [Finder.Relay]. It is immutable.
type Findings struct {
	Advertised cluster.Ways   // the path information that this host advertises
	State      datapath.State // the firewall elements that relaying needs

	detours map[datapath.Key]detour
}

// detour describes the relayed or missing path to a host that cannot be reached directly.
type detour struct {
	via    datapath.Key // the key of the relaying host, or zero if there is none
	since  time.Time
	reason string
}

// peerPath is the state of the path to another host.
type peerPath struct {
	at          netip.AddrPort // the current WireGuard endpoint
	since       time.Time      // when the current endpoint was set
	preferred   netip.AddrPort // the host's preferred endpoint; see PreferredEndpoint
	moved       time.Time      // when the preferred endpoint last changed
	tried       int            // how many of the host's other addresses were tried since the path failed
	fallback    netip.AddrPort // the previous endpoint, while the preferred one is on trial
	trial       time.Time      // when either host began to try the preferred endpoint
	unreachable bool           // the cluster table lists the host as unreachable

	heard          time.Time // when the last packet arrived, after a handshake
	received, sent uint64    // WireGuard's byte counters at the last check
	unanswered     int       // the number of seconds in which this host has sent data since it last received a packet

	via      datapath.Key // the key of the relaying host, or zero if there is none
	reason   string       // why there is no direct path; empty if there is one
	relayed  time.Time    // when the path began to use a relay
	heldDown map[datapath.Key]time.Time
	probed   time.Time

	detour     netip.AddrPort // the relay endpoint last in use, or the zero AddrPort
	detourUsed time.Time      // when the relay endpoint was last in use
	found      netip.AddrPort // the endpoint from which a direct packet last arrived since relaying began
	needsReply bool           // the host has just used a new direct path, and needs a reply
}

// direct reports whether packets come and go without a relay.
func (p *peerPath) direct(now time.Time) bool {
	return p != nil && p.via == (datapath.Key{}) && p.reason == "" && now.Sub(p.heard) < deadTime
}

// offer is an endpoint at which a relay accepts packets for a host.
type offer struct {
	via datapath.Key
	at  netip.AddrPort
}

// PreferredEndpoint returns the endpoint at which to try a host first: its address on the first of this host's
// underlays that both share, or else the endpoint that the host itself prefers.
func PreferredEndpoint(h cluster.EncryptedPeer, underlays []netip.Prefix) netip.AddrPort {
	all := h.Endpoints()
	if len(all) == 1 {
		return h.Endpoint
	}
	for _, u := range underlays {
		if i := slices.IndexFunc(all, func(e netip.AddrPort) bool { return u.Contains(e.Addr()) }); i >= 0 {
			return all[i]
		}
	}
	return h.Endpoint
}

// Look updates the paths from the kernel's state and the hosts' advertisements. underlays holds the subnets of this
// host's underlays, in order of preference. Look returns the hosts to probe with an empty packet, each with an
// Endpoint if that has to change.
func (x *Finder) Look(
	self uint64, hosts []cluster.EncryptedPeer, states []datapath.PeerState, underlays []netip.Prefix, now time.Time,
) (probes []datapath.WireGuardPeer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.observe(self, hosts, states, underlays, now)
	for _, h := range hosts {
		p := x.hosts[h.Key]
		if p == nil {
			continue
		}
		to := p.follow(h, underlays, now)
		if !to.IsValid() {
			to = p.fallBack(now)
		}
		if p.unreachable && !to.IsValid() {
			p.since = now // give the path a full trial when the host is reachable again
			continue
		}
		if !to.IsValid() {
			to = x.choose(self, h, hosts, now)
		}
		trialProbeDue := now.Sub(p.trial) < 2*trialTime && now.Sub(p.probed) >= trialTime/2
		directProbeDue := (p.reason != "" || p.heard.IsZero()) && now.Sub(p.probed) >= p.pause(now)
		// The other host keeps using the relay until a packet from this host arrives on the direct path.
		if to.IsValid() || p.needsReply || trialProbeDue || directProbeDue {
			p.probed, p.needsReply = now, false
			probes = append(probes, datapath.WireGuardPeer{Key: h.Key, Endpoint: to})
		}
	}
	return probes
}

// observe updates the paths from the kernel's counters and endpoints; mu is held.
func (x *Finder) observe(self uint64, hosts []cluster.EncryptedPeer, states []datapath.PeerState, underlays []netip.Prefix, now time.Time) {
	count := now.Sub(x.counted) >= time.Second*9/10
	if count {
		x.counted = now
	}
	device := make(map[datapath.Key]datapath.PeerState, len(states))
	for _, s := range states {
		device[s.Key] = s
	}
	paths := map[datapath.Key]*peerPath{}
	for _, h := range hosts {
		s, ok := device[h.Key]
		if !ok {
			continue // the WireGuard device does not have this peer yet
		}
		p := x.hosts[h.Key]
		if p == nil {
			p = &peerPath{preferred: PreferredEndpoint(h, underlays), received: s.Received, sent: s.Sent, heldDown: map[datapath.Key]time.Time{}}
			if now.Sub(s.Handshake) < sessionLifetime { // the handshake happened under the previous process
				p.heard = now
			}
		}
		paths[h.Key], p.unreachable = p, h.Unreachable
		if s.Received != p.received && !s.Handshake.IsZero() {
			p.heard, p.unanswered = now, 0
		} else if count && s.Sent > p.sent+emptyPacket {
			p.unanswered++
		}
		p.received = s.Received
		if count {
			p.sent = s.Sent
		}
	}
	x.hosts = paths
	for _, h := range hosts {
		p, at := paths[h.Key], device[h.Key].Endpoint
		if p == nil || at == p.at {
			continue
		}
		// The endpoint has roamed. The new path is direct, unless the endpoint belongs to a relay.
		before, was, reason := p.at, p.via, p.reason
		p.at, p.since, p.reason, p.via = at, now, "", datapath.Key{}
		for _, o := range x.offers(self, h, hosts, now) {
			if o.at == p.at || p.via == (datapath.Key{}) && o.at.Port() == at.Port() { // a relay may have several addresses
				p.via, p.reason = o.via, cmp.Or(reason, "that host sends by it")
			}
		}
		if was == (datapath.Key{}) {
			p.relayed = now
		} else if p.via == (datapath.Key{}) {
			p.found, p.needsReply = at, true
		}
		if before.IsValid() && at == p.preferred && len(h.Ways.Also) > 0 { // the other host is trying this path and needs a reply
			p.trial, p.needsReply = now, true
		}
	}
}

// emptyPacket is how many bytes WireGuard counts for a packet without content.
const emptyPacket = 32

// offers returns the relays to a host, the preferred one first; mu is held.
func (x *Finder) offers(self uint64, h cluster.EncryptedPeer, hosts []cluster.EncryptedPeer, now time.Time) (list []offer) {
	to := h.Key.Short()
	for _, r := range hosts {
		port, ok := r.Ways.Port(self, to)
		if p := x.hosts[r.Key]; ok && r.Key != h.Key && p.direct(now) {
			list = append(list, offer{r.Key, netip.AddrPortFrom(p.at.Addr(), port)})
		}
	}
	latencies, p := distances{}, pairOf(self, to)
	latencies.add(self, x.Last().Advertised.Near)
	latencies.add(to, h.Ways.Near)
	slices.SortFunc(list, func(a, b offer) int { return latencies.sortKey(a.via, p).compare(latencies.sortKey(b.via, p)) })
	return list
}

// follow returns the new endpoint of a host if it has moved, or if either host has changed its underlay. It retries
// for a while, because packets still in flight on the old path make WireGuard roam back.
func (p *peerPath) follow(h cluster.EncryptedPeer, underlays []netip.Prefix, now time.Time) (to netip.AddrPort) {
	preferred := PreferredEndpoint(h, underlays)
	if p.at == preferred && now.Sub(p.since) >= trialTime {
		p.moved = time.Time{} // both hosts use the preferred path, so a later change by the other host is deliberate
	}
	switch {
	case p.preferred != preferred:
		p.preferred, p.moved, p.tried = preferred, now, 0
	case len(h.Ways.Also) == 0, p.at == preferred, p.via != (datapath.Key{}), p.tried > 0, now.Sub(p.moved) >= probeRotation, now.Sub(p.probed) < probeInterval:
		return to
	}
	usable := func(u netip.Prefix) bool { return u.Contains(p.at.Addr()) }
	p.fallback = netip.AddrPort{}
	if p.at != preferred && slices.Contains(h.Endpoints(), p.at) && slices.ContainsFunc(underlays, usable) {
		p.fallback = p.at
	}
	if len(h.Ways.Also) > 0 {
		p.trial = now
	}
	return p.switchTo(offer{at: preferred}, now)
}

// fallBack returns the previous endpoint if nothing arrives from the endpoint on trial, because a link may be up and
// carry nothing. Both hosts send probes during the trial, as they may have no other traffic.
func (p *peerPath) fallBack(now time.Time) (to netip.AddrPort) {
	switch {
	case !p.fallback.IsValid():
	case p.at != p.preferred: // the other host's packets made WireGuard roam back
		p.fallback, p.trial = netip.AddrPort{}, time.Time{}
	case now.Sub(p.trial) >= 2*trialTime:
		p.fallback = netip.AddrPort{}
	case now.Sub(p.trial) >= trialTime && now.Sub(p.heard) >= trialTime:
		to, p.fallback, p.moved = p.fallback, netip.AddrPort{}, time.Time{}
		p.switchTo(offer{at: to}, now)
	}
	return to
}

// choose returns a new endpoint for a host, or the zero AddrPort to keep the current one; mu is held.
func (x *Finder) choose(self uint64, h cluster.EncryptedPeer, hosts []cluster.EncryptedPeer, now time.Time) (to netip.AddrPort) {
	p := x.hosts[h.Key]
	relayed := p.via != (datapath.Key{})
	switch {
	case relayed, now.Sub(p.since) < trialTime:
	case now.Sub(p.heard) >= deadTime:
		p.reason = fmt.Sprintf("nothing comes from %s", p.preferred)
	case slices.Contains(h.Ways.Lacks, self):
		p.reason = fmt.Sprintf("what this host sends does not get to %s", p.preferred)
	default:
		p.reason = ""
	}
	if p.reason == "" {
		p.tried = 0
		return to
	}
	// Try the host's other underlays before using a relay.
	if all := h.Endpoints(); !relayed && p.tried < len(all)-1 && now.Sub(p.since) >= trialTime {
		p.tried, p.moved = p.tried+1, time.Time{}
		return p.switchTo(offer{at: all[(slices.Index(all, p.at)+1)%len(all)]}, now)
	} else if !relayed && p.tried > 0 && now.Sub(p.since) < trialTime {
		return to
	}
	// Do not choose an unreachable relay, because it may be down. If packets already arrive through such a relay,
	// observe adopts it.
	offers := slices.DeleteFunc(x.offers(self, h, hosts, now), func(o offer) bool { return x.hosts[o.via].unreachable })
	stays := slices.ContainsFunc(offers, func(o offer) bool { return o.via == p.via && o.at.Port() == p.at.Port() })
	if stays && p.unanswered < maxUnanswered {
		return to
	}
	if relayed && p.unanswered >= maxUnanswered {
		p.heldDown[p.via] = now
	}
	for _, o := range offers {
		if now.Sub(p.heldDown[o.via]) >= holdDownTime {
			return p.switchTo(o, now)
		}
	}
	if stays || now.Sub(p.since) < trialTime || relayed && now.Sub(p.heard) < deadTime {
		return to
	}
	all := candidates(h, hosts)
	return p.switchTo(offer{at: all[(slices.Index(all, p.at)+1)%len(all)]}, now)
}

// pause returns the time between two probes. If probes arrive but their replies do not, as with a one-way firewall,
// each probe makes the other host lose packets until it is back on the relay. So the longer a path has been relayed,
// the rarer the probes.
func (p *peerPath) pause(now time.Time) time.Duration {
	if p.via == (datapath.Key{}) {
		return probeInterval
	}
	return min(max(probeInterval, now.Sub(p.relayed)/20), maxProbeInterval)
}

// switchTo moves the path to the endpoint of o, and returns that endpoint.
func (p *peerPath) switchTo(o offer, now time.Time) netip.AddrPort {
	if o.via != (datapath.Key{}) && p.via == (datapath.Key{}) {
		p.relayed = now
	}
	p.at, p.via, p.since, p.unanswered = o.at, o.via, now, 0
	return o.at
}

// candidates returns the endpoints at which a host may receive packets: those that it advertises, and those at which
// other hosts see it.
func candidates(h cluster.EncryptedPeer, hosts []cluster.EncryptedPeer) []netip.AddrPort {
	list := h.Endpoints()
	for _, o := range hosts {
		for _, s := range o.Ways.Seen {
			if s.Host == h.Key.Short() && len(list) < maxCandidates && !slices.Contains(list, s.At) {
				list = append(list, s.At)
			}
		}
	}
	return list
}

// Detour returns the status of the path to a host, or nil if the path is direct.
func (x *Finder) Detour(to datapath.Key, peers []cluster.Peer) *cluster.Detour {
	p, ok := x.Last().detours[to]
	switch {
	case !ok:
		return nil
	case p.via == (datapath.Key{}):
		return &cluster.Detour{Reason: p.reason}
	}
	d := &cluster.Detour{By: "a host that is gone", Since: p.since.UTC(), Reason: p.reason}
	if i := slices.IndexFunc(peers, func(o cluster.Peer) bool { return o.WireGuard != nil && o.WireGuard.Key == p.via }); i >= 0 {
		d.By = peers[i].Name
	}
	return d
}

// Forget drops all state. Call it while this host has no WireGuard network.
func (x *Finder) Forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hosts, x.relays = nil, nil
	x.found.Store(nil)
}

// Known reports whether [Finder.Last] has a result.
func (x *Finder) Known() bool { return x.found.Load() != nil }

// Last returns the last result of [Finder.Relay]. It never blocks, so requests of the engine can use it.
func (x *Finder) Last() Findings {
	if f := x.found.Load(); f != nil {
		return *f
	}
	return Findings{}
}

// Busy reports whether a path may change soon.
func (x *Finder) Busy(now time.Time) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, p := range x.hosts {
		if !p.unreachable && (p.reason != "" || now.Sub(p.since) < 2*trialTime) {
			return true
		}
	}
	return len(x.relays) > len(x.Last().Advertised.Relays) // some relays are not advertised yet
}
