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
	// patience is how long a new way may bring nothing. Both sides begin, so one round trip is enough.
	patience = 4 * time.Second
	// Beat is how often each host says something to every other one, at least.
	Beat = 10 * time.Second
	// silence is how long nothing may come from a host that was heard.
	silence = 2*Beat + time.Second
	// mostMute is for how many seconds this host may send by a relay and get nothing until it tries another one.
	mostMute = 3
	// shunTime is how long that relay is not tried again.
	shunTime = time.Minute
	// knockTime is between two empty packets to a host without a direct way. See the rules in internal/kernel/nft/ruleset/relay.go.
	knockTime = 5 * time.Second
	// mostKnock is the longest such time. WireGuard itself sends some after each handshake, every two minutes.
	mostKnock = 2 * time.Minute
	// turnTime is between two places of a host that these packets go to.
	turnTime = 30 * time.Second
	// keysTime is for how long WireGuard uses the keys of a handshake.
	keysTime = 3 * time.Minute
	// mostPlaces is at how many places a host is looked for.
	mostPlaces = 4
)

// Finder knows how encrypted packets get to the other hosts, and what this host does for others. The zero value is ready to
// use.
type Finder struct {
	// found is the result of the last look, or nil. Calls of the engine read it without mu, which is held while the kernel
	// is asked.
	found atomic.Pointer[Findings]

	mu      sync.Mutex
	hosts   map[datapath.Key]*passage
	counted time.Time          // when the bytes sent were last compared
	apart   map[pair]time.Time // since when two hosts have no direct way
	relays  []cluster.Relay
	faces   map[netip.Addr]netip.Addr // the addresses of this host that others see
	asked   time.Time                 // when the kernel was first asked for them
}

// Findings are the result of a look. They do not change.
type Findings struct {
	Says  cluster.Ways   // what this host tells others
	State datapath.State // what relaying needs in the firewall

	detours map[datapath.Key]detour
}

// detour is the way to a host without a direct one.
type detour struct {
	via   datapath.Key // the relay, or zero
	since time.Time
	why   string
}

// passage is the way to another host.
type passage struct {
	at    netip.AddrPort // where its packets go to
	since time.Time      // since when
	told  netip.AddrPort // where it is reached first: see Place
	moved time.Time      // since when
	tried int            // how many others of its places have been tried since nothing comes
	left  netip.AddrPort // where it was before, while it is open whether anything comes from told
	trial time.Time      // since when that is, for this host or the other one
	gone  bool           // nobody hears it

	heard          time.Time // when something last came, after a handshake
	received, sent uint64    // bytes
	mute           int       // in how many seconds something was sent since then

	via     datapath.Key // the relay, or zero
	why     string       // there is no direct way, or empty
	relayed time.Time    // since when
	shunned map[datapath.Key]time.Time
	knocked time.Time

	detour   netip.AddrPort // the relay's place that was last in use, or the zero AddrPort
	detoured time.Time      // until when
	found    netip.AddrPort // where the host was last heard directly since the detour began
	answer   bool           // it has just been heard there
}

// direct reports whether packets come and go without a relay.
func (p *passage) direct(now time.Time) bool {
	return p != nil && p.via == (datapath.Key{}) && p.why == "" && now.Sub(p.heard) < silence
}

// offer is a place at which a relay takes packets for a host.
type offer struct {
	via datapath.Key
	at  netip.AddrPort
}

// Place returns where a host is reached first, from the subnets of this host's underlays: the first one that both are in,
// or else where that host prefers.
func Place(h cluster.Sealed, underlays []netip.Prefix) netip.AddrPort {
	all := h.Places()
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

// Look takes in what the kernel and the other hosts say, and the subnets of this host's underlays, the preferred one first.
// It returns the hosts that need an empty packet, with an Endpoint if theirs has to change.
func (x *Finder) Look(self uint64, hosts []cluster.Sealed, states []datapath.CipherState, underlays []netip.Prefix, now time.Time) (knocks []datapath.CipherPeer) {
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
			to = p.comeBack(now)
		}
		if p.gone && !to.IsValid() {
			p.since = now // it may need some time when it is back
			continue
		}
		if !to.IsValid() {
			to = x.choose(self, h, hosts, now)
		}
		// The other host knows the direct way only once something comes from here by it, and sends by the relay until then.
		if to.IsValid() || p.answer || now.Sub(p.trial) < 2*patience && now.Sub(p.knocked) >= patience/2 || (p.why != "" || p.heard.IsZero()) && now.Sub(p.knocked) >= p.pause(now) {
			p.knocked, p.answer = now, false
			knocks = append(knocks, datapath.CipherPeer{Key: h.Key, Endpoint: to})
		}
	}
	return knocks
}

// observe takes in what the kernel says; mu is held.
func (x *Finder) observe(self uint64, hosts []cluster.Sealed, states []datapath.CipherState, underlays []netip.Prefix, now time.Time) {
	count := now.Sub(x.counted) >= time.Second*9/10
	if count {
		x.counted = now
	}
	device := make(map[datapath.Key]datapath.CipherState, len(states))
	for _, s := range states {
		device[s.Key] = s
	}
	there := map[datapath.Key]*passage{}
	for _, h := range hosts {
		s, ok := device[h.Key]
		if !ok {
			continue // not yet
		}
		p := x.hosts[h.Key]
		if p == nil {
			p = &passage{told: Place(h, underlays), received: s.Received, sent: s.Sent, shunned: map[datapath.Key]time.Time{}}
			if now.Sub(s.Handshake) < keysTime { // by the last process
				p.heard = now
			}
		}
		there[h.Key], p.gone = p, h.Unreachable
		if s.Received != p.received && !s.Handshake.IsZero() {
			p.heard, p.mute = now, 0
		} else if count && s.Sent > p.sent+emptyPacket {
			p.mute++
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
		// It was heard elsewhere: directly, unless a relay takes packets for it there.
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
		if before.IsValid() && at == p.told && len(h.Ways.Also) > 0 { // the other host tries that, and has to hear something
			p.trial, p.answer = now, true
		}
	}
}

// emptyPacket is how many bytes WireGuard counts for a packet without content.
const emptyPacket = 32

// offers returns the relays to a host, the preferred one first; mu is held.
func (x *Finder) offers(self uint64, h cluster.Sealed, hosts []cluster.Sealed, now time.Time) (list []offer) {
	to := h.Key.Short()
	for _, r := range hosts {
		port, ok := r.Ways.Port(self, to)
		if p := x.hosts[r.Key]; ok && r.Key != h.Key && p.direct(now) {
			list = append(list, offer{r.Key, netip.AddrPortFrom(p.at.Addr(), port)})
		}
	}
	far, p := distances{}, pairOf(self, to)
	far.add(self, x.Last().Says.Near)
	far.add(to, h.Ways.Near)
	slices.SortFunc(list, func(a, b offer) int { return far.place(a.via, p).compare(far.place(b.via, p)) })
	return list
}

// follow returns where the packets to a host have to go, if it has moved, or one of the two has another underlay. It tries
// that for a while: what the other host has sent elsewhere meanwhile leads this one back there.
func (p *passage) follow(h cluster.Sealed, underlays []netip.Prefix, now time.Time) (to netip.AddrPort) {
	place := Place(h, underlays)
	if p.at == place && now.Sub(p.since) >= patience {
		p.moved = time.Time{} // both are there; if the other host leaves, it has a reason
	}
	switch {
	case p.told != place:
		p.told, p.moved, p.tried = place, now, 0
	case len(h.Ways.Also) == 0, p.at == place, p.via != (datapath.Key{}), p.tried > 0, now.Sub(p.moved) >= turnTime, now.Sub(p.knocked) < knockTime:
		return to
	}
	usable := func(u netip.Prefix) bool { return u.Contains(p.at.Addr()) }
	if p.left = (netip.AddrPort{}); p.at != place && slices.Contains(h.Places(), p.at) && slices.ContainsFunc(underlays, usable) {
		p.left = p.at
	}
	if len(h.Ways.Also) > 0 {
		p.trial = now
	}
	return p.turn(offer{at: place}, now)
}

// comeBack returns where a host was before follow if nothing comes from where it is now. A link may be up and carry nothing.
// Both hosts send empty packets meanwhile: they may have nothing else to say.
func (p *passage) comeBack(now time.Time) (to netip.AddrPort) {
	switch {
	case !p.left.IsValid():
	case p.at != p.told: // the other host has led this one back
		p.left, p.trial = netip.AddrPort{}, time.Time{}
	case now.Sub(p.trial) >= 2*patience:
		p.left = netip.AddrPort{}
	case now.Sub(p.trial) >= patience && now.Sub(p.heard) >= patience:
		to, p.left, p.moved = p.left, netip.AddrPort{}, time.Time{}
		p.turn(offer{at: to}, now)
	}
	return to
}

// choose returns where the packets to a host have to go instead of where they go, or the zero AddrPort; mu is held.
func (x *Finder) choose(self uint64, h cluster.Sealed, hosts []cluster.Sealed, now time.Time) (to netip.AddrPort) {
	p := x.hosts[h.Key]
	relayed := p.via != (datapath.Key{})
	switch {
	case relayed, now.Sub(p.since) < patience:
	case now.Sub(p.heard) >= silence:
		p.why = fmt.Sprintf("nothing comes from %s", p.told)
	case slices.Contains(h.Ways.Lacks, self):
		p.why = fmt.Sprintf("what this host sends does not get to %s", p.told)
	default:
		p.why = ""
	}
	if p.why == "" {
		p.tried = 0
		return to
	}
	// Another underlay of that host is better than a relay.
	if all := h.Places(); !relayed && p.tried < len(all)-1 && now.Sub(p.since) >= patience {
		p.tried, p.moved = p.tried+1, time.Time{}
		return p.turn(offer{at: all[(slices.Index(all, p.at)+1)%len(all)]}, now)
	} else if !relayed && p.tried > 0 && now.Sub(p.since) < patience {
		return to
	}
	// A relay that nobody hears may be off. Packets that go by it already are another matter: see observe.
	offers := slices.DeleteFunc(x.offers(self, h, hosts, now), func(o offer) bool { return x.hosts[o.via].gone })
	stays := slices.ContainsFunc(offers, func(o offer) bool { return o.via == p.via && o.at.Port() == p.at.Port() })
	if stays && p.mute < mostMute {
		return to
	}
	if relayed && p.mute >= mostMute {
		p.shunned[p.via] = now
	}
	for _, o := range offers {
		if now.Sub(p.shunned[o.via]) >= shunTime {
			return p.turn(o, now)
		}
	}
	if stays || now.Sub(p.since) < patience || relayed && now.Sub(p.heard) < silence {
		return to
	}
	all := places(h, hosts)
	return p.turn(offer{at: all[(slices.Index(all, p.at)+1)%len(all)]}, now)
}

// pause returns how long to wait between two empty packets. If only they arrive and no answer, as with a firewall that is
// open in one direction, each of them costs the other host what it sends until it is back at the relay. So the longer a way
// is relayed, the rarer they are.
func (p *passage) pause(now time.Time) time.Duration {
	if p.via == (datapath.Key{}) {
		return knockTime
	}
	return min(max(knockTime, now.Sub(p.relayed)/20), mostKnock)
}

// turn has packets go elsewhere.
func (p *passage) turn(o offer, now time.Time) netip.AddrPort {
	if o.via != (datapath.Key{}) && p.via == (datapath.Key{}) {
		p.relayed = now
	}
	p.at, p.via, p.since, p.mute = o.at, o.via, now, 0
	return o.at
}

// places returns where a host may receive: where it says, and where others see it.
func places(h cluster.Sealed, hosts []cluster.Sealed) []netip.AddrPort {
	list := h.Places()
	for _, o := range hosts {
		for _, s := range o.Ways.Seen {
			if s.Host == h.Key.Short() && len(list) < mostPlaces && !slices.Contains(list, s.At) {
				list = append(list, s.At)
			}
		}
	}
	return list
}

// Detour describes the way to a host without a direct one, or returns nil.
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

// Forget is for the time in which there is nothing to encrypt.
func (x *Finder) Forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hosts, x.relays = nil, nil
	x.found.Store(nil)
}

// Known reports whether there was a look.
func (x *Finder) Known() bool { return x.found.Load() != nil }

// Last returns the result of the last look, which calls of the engine need at once.
func (x *Finder) Last() Findings {
	if f := x.found.Load(); f != nil {
		return *f
	}
	return Findings{}
}

// Busy reports whether the ways may change soon.
func (x *Finder) Busy(now time.Time) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, p := range x.hosts {
		if !p.gone && (p.why != "" || now.Sub(p.since) < 2*patience) {
			return true
		}
	}
	return len(x.relays) > len(x.Last().Says.Relays) // not told yet
}
