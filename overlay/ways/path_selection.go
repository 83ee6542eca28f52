package ways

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
	// maxUnanswered is for how many seconds this host may send through a relay without a reply before it tries
	// another.
	maxUnanswered = 3
	// holdDownTime is how long a relay that failed is not tried again.
	holdDownTime = time.Minute
	// probeInterval is the time between two probes, which are empty packets, to a host without a direct path. See the
	// relay rules in internal/kernel/nft/ruleset.
	probeInterval = 5 * time.Second
	// maxProbeInterval is the longest such time. WireGuard itself sends empty packets after each handshake, every two
	// minutes.
	maxProbeInterval = 2 * time.Minute
	// turnTime is how long probes go to one address of a host before they go to the next.
	turnTime = 30 * time.Second
	// keysTime is for how long WireGuard uses the keys of a handshake.
	keysTime = 3 * time.Minute
	// maxCandidates is the number of addresses at which a host is probed.
	maxCandidates = 4
)

// Finder tracks the path of encrypted packets to each other host, and the pairs that this host relays. The zero value
// is ready to use.
type Finder struct {
	// found is the last result of Relay, or nil. Requests of the engine read it without mu, which is held during
	// kernel calls.
	found atomic.Pointer[Findings]

	mu           sync.Mutex
	hosts        map[datapath.Key]*peerPath
	counted      time.Time          // when the bytes sent were last compared
	disconnected map[pair]time.Time // since when each pair has had no direct path
	relays       []cluster.Relay
	faces        map[netip.Addr]netip.Addr // the addresses of this host that others see
	asked        time.Time                 // when the kernel was first asked for them
}

// Findings is the result of [Finder.Relay]. It is immutable.
type Findings struct {
	Advertised cluster.Ways   // what this host advertises
	State      datapath.State // what relaying needs in the firewall

	detours map[datapath.Key]detour
}

// detour describes the path to a host that has no direct one.
type detour struct {
	via   datapath.Key // the relay, or zero
	since time.Time
	why   string
}

// peerPath is the state of the path to another host.
type peerPath struct {
	at        netip.AddrPort // the current WireGuard endpoint
	since     time.Time      // since when
	preferred netip.AddrPort // its preferred endpoint: see PreferredEndpoint
	moved     time.Time      // since when
	tried     int            // how many of its other addresses were tried since the path failed
	left      netip.AddrPort // the previous endpoint, while the preferred one is on trial
	trial     time.Time      // when the trial began, on this host or the other
	gone      bool           // the Table has it as unreachable

	heard          time.Time // when the last packet arrived, after a handshake
	received, sent uint64    // bytes
	unanswered     int       // seconds since then in which this host sent data

	via      datapath.Key // the relay, or zero
	why      string       // why there is no direct path; empty if there is one
	relayed  time.Time    // since when
	heldDown map[datapath.Key]time.Time
	probed   time.Time

	detour   netip.AddrPort // the relay endpoint last in use, or the zero AddrPort
	detoured time.Time      // until when
	found    netip.AddrPort // where the host was last heard directly since the detour began
	answer   bool           // it has just been heard there
}

// direct reports whether packets come and go without a relay.
func (p *peerPath) direct(now time.Time) bool {
	return p != nil && p.via == (datapath.Key{}) && p.why == "" && now.Sub(p.heard) < deadTime
}

// offer is an endpoint at which a relay accepts packets for a host.
type offer struct {
	via datapath.Key
	at  netip.AddrPort
}

// PreferredEndpoint returns the endpoint at which to try a host first: its address on the first of this host's
// underlays that both share, or else the one that it prefers.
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
func (x *Finder) Look(self uint64, hosts []cluster.EncryptedPeer, states []datapath.CipherState, underlays []netip.Prefix, now time.Time) (probes []datapath.CipherPeer) {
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
		if p.gone && !to.IsValid() {
			p.since = now // give it a full trial when it returns
			continue
		}
		if !to.IsValid() {
			to = x.choose(self, h, hosts, now)
		}
		// The other host keeps using the relay until a packet from here arrives on the direct path.
		if to.IsValid() || p.answer || now.Sub(p.trial) < 2*trialTime && now.Sub(p.probed) >= trialTime/2 || (p.why != "" || p.heard.IsZero()) && now.Sub(p.probed) >= p.pause(now) {
			p.probed, p.answer = now, false
			probes = append(probes, datapath.CipherPeer{Key: h.Key, Endpoint: to})
		}
	}
	return probes
}

// observe updates the paths from the kernel's counters and endpoints; mu is held.
func (x *Finder) observe(self uint64, hosts []cluster.EncryptedPeer, states []datapath.CipherState, underlays []netip.Prefix, now time.Time) {
	count := now.Sub(x.counted) >= time.Second*9/10
	if count {
		x.counted = now
	}
	device := make(map[datapath.Key]datapath.CipherState, len(states))
	for _, s := range states {
		device[s.Key] = s
	}
	there := map[datapath.Key]*peerPath{}
	for _, h := range hosts {
		s, ok := device[h.Key]
		if !ok {
			continue // not yet
		}
		p := x.hosts[h.Key]
		if p == nil {
			p = &peerPath{preferred: PreferredEndpoint(h, underlays), received: s.Received, sent: s.Sent, heldDown: map[datapath.Key]time.Time{}}
			if now.Sub(s.Handshake) < keysTime { // by the last process
				p.heard = now
			}
		}
		there[h.Key], p.gone = p, h.Unreachable
		if s.Received != p.received && !s.Handshake.IsZero() {
			p.heard, p.unanswered = now, 0
		} else if count && s.Sent > p.sent+emptyPacket {
			p.unanswered++
		}
		if p.received = s.Received; count {
			p.sent = s.Sent
		}
	}
	x.hosts = there
	for _, h := range hosts {
		p, at := there[h.Key], device[h.Key].Endpoint
		if p == nil || at == p.at {
			continue
		}
		// The endpoint has roamed. The new path is direct, unless the endpoint belongs to a relay.
		before, was, why := p.at, p.via, p.why
		p.at, p.since, p.why, p.via = at, now, "", datapath.Key{}
		for _, o := range x.offers(self, h, hosts, now) {
			if o.at == p.at || p.via == (datapath.Key{}) && o.at.Port() == at.Port() { // a relay may have several addresses
				p.via, p.why = o.via, cmp.Or(why, "that host sends by it")
			}
		}
		if was == (datapath.Key{}) {
			p.relayed = now
		} else if p.via == (datapath.Key{}) {
			p.found, p.answer = at, true
		}
		if before.IsValid() && at == p.preferred && len(h.Ways.Also) > 0 { // the other host is trying this path and needs a reply
			p.trial, p.answer = now, true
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
	far, p := distances{}, pairOf(self, to)
	far.add(self, x.Last().Advertised.Near)
	far.add(to, h.Ways.Near)
	slices.SortFunc(list, func(a, b offer) int { return far.place(a.via, p).compare(far.place(b.via, p)) })
	return list
}

// follow returns the new endpoint of a host if it has moved, or if either host has changed its underlay. It retries
// for a while, because packets still in flight on the old path make WireGuard roam back.
func (p *peerPath) follow(h cluster.EncryptedPeer, underlays []netip.Prefix, now time.Time) (to netip.AddrPort) {
	place := PreferredEndpoint(h, underlays)
	if p.at == place && now.Sub(p.since) >= trialTime {
		p.moved = time.Time{} // both are there; if the other host leaves, it has a reason
	}
	switch {
	case p.preferred != place:
		p.preferred, p.moved, p.tried = place, now, 0
	case len(h.Ways.Also) == 0, p.at == place, p.via != (datapath.Key{}), p.tried > 0, now.Sub(p.moved) >= turnTime, now.Sub(p.probed) < probeInterval:
		return to
	}
	usable := func(u netip.Prefix) bool { return u.Contains(p.at.Addr()) }
	if p.left = (netip.AddrPort{}); p.at != place && slices.Contains(h.Endpoints(), p.at) && slices.ContainsFunc(underlays, usable) {
		p.left = p.at
	}
	if len(h.Ways.Also) > 0 {
		p.trial = now
	}
	return p.switchTo(offer{at: place}, now)
}

// fallBack returns the endpoint from before follow if nothing arrives from the new one: a link may be up and carry
// nothing. Both hosts send probes during the trial, as they may have no other traffic.
func (p *peerPath) fallBack(now time.Time) (to netip.AddrPort) {
	switch {
	case !p.left.IsValid():
	case p.at != p.preferred: // the other host has led this one back
		p.left, p.trial = netip.AddrPort{}, time.Time{}
	case now.Sub(p.trial) >= 2*trialTime:
		p.left = netip.AddrPort{}
	case now.Sub(p.trial) >= trialTime && now.Sub(p.heard) >= trialTime:
		to, p.left, p.moved = p.left, netip.AddrPort{}, time.Time{}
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
		p.why = fmt.Sprintf("nothing comes from %s", p.preferred)
	case slices.Contains(h.Ways.Lacks, self):
		p.why = fmt.Sprintf("what this host sends does not get to %s", p.preferred)
	default:
		p.why = ""
	}
	if p.why == "" {
		p.tried = 0
		return to
	}
	// Another underlay of that host is better than a relay.
	if all := h.Endpoints(); !relayed && p.tried < len(all)-1 && now.Sub(p.since) >= trialTime {
		p.tried, p.moved = p.tried+1, time.Time{}
		return p.switchTo(offer{at: all[(slices.Index(all, p.at)+1)%len(all)]}, now)
	} else if !relayed && p.tried > 0 && now.Sub(p.since) < trialTime {
		return to
	}
	// Do not choose an unreachable relay: it may be down. For packets that already arrive through it, see observe.
	offers := slices.DeleteFunc(x.offers(self, h, hosts, now), func(o offer) bool { return x.hosts[o.via].gone })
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

// switchTo moves the path to another endpoint, and returns that.
func (p *peerPath) switchTo(o offer, now time.Time) netip.AddrPort {
	if o.via != (datapath.Key{}) && p.via == (datapath.Key{}) {
		p.relayed = now
	}
	p.at, p.via, p.since, p.unanswered = o.at, o.via, now, 0
	return o.at
}

// candidates returns the addresses at which a host may receive: those that it advertises, and those at which others
// see it.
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
		return &cluster.Detour{Reason: p.why}
	}
	d := &cluster.Detour{By: "a host that is gone", Since: p.since.UTC(), Reason: p.why}
	if i := slices.IndexFunc(peers, func(o cluster.Peer) bool { return o.Cipher != nil && o.Cipher.Key == p.via }); i >= 0 {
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
		if !p.gone && (p.why != "" || now.Sub(p.since) < 2*trialTime) {
			return true
		}
	}
	return len(x.relays) > len(x.Last().Advertised.Relays) // not advertised yet
}
