package paths

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// Two hosts without a direct path advertise that fact to every host of their network. Of the hosts that reach both, two
// offer to relay; all hosts compute the same two. The second relay is the standby for the first.

const (
	// relaysOfPair is how many hosts offer to relay a pair.
	relaysOfPair = 2
	// Ports is how many UDP ports an instance uses for relaying, starting at [FirstPort]: two for each pair.
	Ports = 2 * (cluster.MostWays + 1)
	// offerTime is how long an elected host may take to offer; its kernel may not forward yet. After that, the next
	// candidates offer.
	offerTime = 10 * time.Second
)

// FirstPort returns the first relay port. It is derived from the WireGuard port, so that instances on one host do not
// collide. All relay ports are above the well-known ports and below the ephemeral range.
func FirstPort(wireGuardPort uint16) uint16 { return 16<<10 + wireGuardPort%16<<10 }

// rank orders the relays of a pair. Each pair has another order, so that every host gets its share.
func rank(relay datapath.Key, a, b uint64) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(relay[:], min(a, b)), max(a, b))) // writing to a hash never fails
	return h.Sum64()
}

// distances holds the round-trip times, in milliseconds, that hosts without a direct path advertise. The key is such a
// host and a relay.
type distances map[[2]uint64]int

func (d distances) add(host uint64, near []cluster.Distance) {
	for _, n := range near {
		d[[2]uint64{host, n.Host}] = 1 << n.Log
	}
}

// through returns the round-trip time between the two hosts of a pair through a relay, in milliseconds.
func (d distances) through(relay datapath.Key, p pair) (sum int) {
	if len(d) == 0 {
		return 0
	}
	for _, host := range []uint64{p.a, p.b} {
		ms, ok := d[[2]uint64{host, relay.Short()}]
		if !ok {
			ms = 1 << cluster.MostDistance
		}
		sum += ms
	}
	return sum
}

// relayOrder is the sort key of a pair's relays: latency first, then rank.
type relayOrder struct {
	time int
	rank uint64
}

func (d distances) sortKey(relay datapath.Key, p pair) relayOrder {
	return relayOrder{d.through(relay, p), rank(relay, p.a, p.b)}
}

func (x relayOrder) compare(y relayOrder) int {
	return cmp.Or(cmp.Compare(x.time, y.time), cmp.Compare(x.rank, y.rank))
}

// log2RTT returns a round-trip time as the exponent of a power of two, in milliseconds. Changing the relay loses some
// packets, so log2RTT keeps the previous exponent unless the new exponent differs by at least 2.
func log2RTT(rtt time.Duration, before uint8, known bool) uint8 {
	log := uint8(0)
	for log < cluster.MostDistance && rtt > time.Millisecond<<log {
		log++
	}
	if known && max(log, before)-min(log, before) < 2 {
		return before
	}
	return log
}

// near returns the round-trip times to the hosts that this host could use as relays.
func near(hosts []cluster.EncryptedPeer, before []cluster.Distance, roundTrip func(host string) time.Duration) (list []cluster.Distance) {
	for _, h := range hosts {
		if rtt := roundTrip(h.Host); rtt > 0 && len(list) < cluster.MostWays {
			d := cluster.Distance{Host: h.Key.Short()}
			i := slices.IndexFunc(before, func(o cluster.Distance) bool { return o.Host == d.Host })
			if i >= 0 {
				d.Log = before[i].Log
			}
			d.Log = log2RTT(rtt, d.Log, i >= 0)
			list = append(list, d)
		}
	}
	return list
}

// pair identifies two hosts by their short keys, the lower key first.
type pair struct{ a, b uint64 }

func pairOf(a, b uint64) pair { return pair{min(a, b), max(a, b)} }

// disconnected returns the pairs in which one host advertises that it has no direct path to the other.
func disconnected(hosts []cluster.EncryptedPeer) map[pair]bool {
	all := map[pair]bool{}
	for _, h := range hosts {
		for _, o := range h.Ways.Lacks {
			all[pairOf(h.Key.Short(), o)] = true
		}
	}
	return all
}

// common reports whether three hosts have an encrypted network in common.
func common(a, b, c cluster.EncryptedPeer) bool {
	return slices.ContainsFunc(a.Networks, func(vni uint32) bool { return slices.Contains(b.Networks, vni) && slices.Contains(c.Networks, vni) })
}

// relaysFor returns the pairs that this host relays, with ports starting at first. reaches reports whether this host
// has a direct path to a host, and age how long a pair has had none.
func relaysFor(
	self datapath.Key, hosts []cluster.EncryptedPeer, first uint16,
	reaches func(cluster.EncryptedPeer) bool, age func(pair) time.Duration,
) (list []cluster.Relay) {
	near, disconnected, latencies := map[uint64]cluster.EncryptedPeer{}, disconnected(hosts), distances{}
	for _, h := range hosts {
		latencies.add(h.Key.Short(), h.Ways.Near)
		// An unreachable host counts too: its plugin may be stopped or not heard yet, and its containers need the
		// relay.
		if !disconnected[pairOf(self.Short(), h.Key.Short())] && (h.Unreachable || reaches(h)) {
			near[h.Key.Short()] = h
		}
	}
	var pairs []pair
	for p := range disconnected {
		if a, b := near[p.a], near[p.b]; p.a != p.b && common(a, b, a) {
			pairs = append(pairs, p)
		}
	}
	mine := func(p pair) uint64 { return rank(self, p.a, p.b) }
	slices.SortFunc(pairs, func(p, q pair) int {
		return cmp.Or(cmp.Compare(mine(p), mine(q)), cmp.Compare(p.a, q.a), cmp.Compare(p.b, q.b))
	})
	// If the candidates are at their limit, give every pair one relay before any gets two.
	var turns [relaysOfPair][]cluster.Relay
	// Examine only the pairs for which this host ranks best as a relay. For the other pairs, this host is unlikely to
	// be among the first candidates.
	for _, p := range pairs[:min(len(pairs), relaysOfPair*cluster.MostWays)] {
		before, offer, own := 0, 0, latencies.sortKey(self, p)
		for _, o := range hosts {
			k := o.Key.Short()
			canRelay := k != p.a && k != p.b && !o.Unreachable && !disconnected[pairOf(k, p.a)] && !disconnected[pairOf(k, p.b)]
			if canRelay && common(near[p.a], near[p.b], o) && latencies.sortKey(o.Key, p).compare(own) < 0 {
				before++
				if _, offers := o.Ways.Port(p.a, p.b); offers {
					offer++
				}
			}
		}
		// Double the number of candidate relays after each offerTime; otherwise all candidates would offer at once.
		if before >= relaysOfPair && before < relaysOfPair<<min(age(p)/offerTime, 16) {
			before = offer
		}
		if before < relaysOfPair {
			turns[before] = append(turns[before], cluster.Relay{A: p.a, B: p.b})
		}
	}
	list = slices.Concat(turns[:]...)
	list = list[:min(len(list), cluster.MostWays)]
	slices.SortFunc(list, func(a, b cluster.Relay) int { return cmp.Or(cmp.Compare(a.A, b.A), cmp.Compare(a.B, b.B)) })
	// A pair keeps its ports when other pairs come and go, unless two pairs hash to the same ports.
	taken := map[uint64]bool{}
	for i, r := range list {
		slot := rank(datapath.Key{}, r.A, r.B) % (Ports / 2)
		for taken[slot] {
			slot = (slot + 1) % (Ports / 2)
		}
		taken[slot] = true
		list[i].Port = first + 2*uint16(slot)
	}
	return list
}

// Host holds the functions with which a Finder queries this host's network.
type Host struct {
	Facing    func(netip.Addr) netip.Addr     // Facing returns this host's source address toward another host
	Forwards  func(v6 bool) bool              // Forwards reports whether the kernel forwards packets of an IP family
	RoundTrip func(host string) time.Duration // RoundTrip returns the round-trip time to another host, or 0 if unknown
}

// Relay computes the pairs that this host relays, and what it advertises about paths. It reports whether the
// advertisement changed, and whether the firewall elements did.
func (x *Finder) Relay(self datapath.Key, hosts []cluster.EncryptedPeer, first uint16, host Host, now time.Time) (advertisementChanged, firewall bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.relays
	if now.Sub(x.sourceAddrsReset) >= probeRotation {
		x.sourceAddrsReset, x.sourceAddrs = now, map[netip.Addr]netip.Addr{}
	}
	sourceAddr := func(a netip.Addr) netip.Addr {
		if _, ok := x.sourceAddrs[a]; !ok {
			x.sourceAddrs[a] = host.Facing(a)
		}
		return x.sourceAddrs[a]
	}
	var advertised cluster.Ways
	detours := map[datapath.Key]detour{}
	rules, at := rules{seen: map[datapath.Element]bool{}}, map[uint64]netip.AddrPort{}
	for _, h := range hosts {
		p := x.hosts[h.Key]
		if p == nil {
			continue
		}
		at[h.Key.Short()] = p.at
		switch {
		// Do not advertise a missing path only because the other host advertises it, or neither host would ever stop.
		case p.reason != "" && (p.via != (datapath.Key{}) || now.Sub(p.heard) >= deadTime) && len(advertised.Lacks) < cluster.MostWays:
			advertised.Lacks = append(advertised.Lacks, h.Key.Short())
		case p.direct(now) && !slices.Contains(h.Endpoints(), p.at) && len(advertised.Seen) < cluster.MostWays:
			advertised.Seen = append(advertised.Seen, cluster.SeenAt{Host: h.Key.Short(), At: p.at})
		}
		if p.via != (datapath.Key{}) || p.reason != "" {
			detours[h.Key] = detour{p.via, p.relayed, p.reason}
		}
		if p.via != (datapath.Key{}) {
			p.detour, p.detourUsed = p.at, now
		}
		// Keep the firewall rule for probes a while after relaying ends: the two hosts may switch paths several times
		// before they agree.
		if p.detour.IsValid() && now.Sub(p.detourUsed) < probeRotation {
			rules.direct(p.detour, p.probeTarget(h, hosts, now))
		} else {
			p.detour, p.found = netip.AddrPort{}, netip.AddrPort{}
		}
	}
	if len(advertised.Lacks) > 0 {
		advertised.Near = near(hosts, x.Last().Advertised.Near, host.RoundTrip)
	}
	x.relays = slices.DeleteFunc(relaysFor(self, hosts, first, func(h cluster.EncryptedPeer) bool {
		return x.hosts[h.Key].direct(now)
	}, x.ages(hosts, now)), func(r cluster.Relay) bool {
		a, b := at[r.A].Addr(), at[r.B].Addr()
		return !a.IsValid() || !b.IsValid() || a.Is4() != b.Is4() || !host.Forwards(a.Is6())
	})
	for _, r := range x.relays {
		rules.relay(r, at[r.A], at[r.B], sourceAddr)
		if slices.Contains(before, r) { // advertise a relay only once the firewall has its elements
			advertised.Relays = append(advertised.Relays, r)
		}
	}
	was := x.Last()
	x.found.Store(&Findings{Advertised: advertised, State: rules.state, detours: detours})
	advertisementChanged, firewall = !advertised.Same(was.Advertised), !slices.Equal(rules.state.Elements, was.State.Elements)
	return advertisementChanged, firewall
}

// probeTarget returns where to probe for a direct path: where the host was last heard, or each of its addresses in
// turn.
func (p *peerPath) probeTarget(h cluster.EncryptedPeer, hosts []cluster.EncryptedPeer, now time.Time) netip.AddrPort {
	if p.found.IsValid() && now.Sub(p.since) < probeRotation {
		return p.found
	}
	all := candidates(h, hosts)
	return all[int(now.Unix()/int64(probeRotation/time.Second))%len(all)]
}

// ages records since when each pair has had no direct path, and returns the age function for relaysFor; mu is held.
func (x *Finder) ages(hosts []cluster.EncryptedPeer, now time.Time) func(pair) time.Duration {
	since := map[pair]time.Time{}
	for p := range disconnected(hosts) {
		since[p] = x.disconnected[p]
		if since[p].IsZero() {
			since[p] = now
		}
	}
	x.disconnected = since
	return func(p pair) time.Duration { return now.Sub(since[p]) }
}

// rules collects firewall elements without duplicates. Hosts behind one router may need the same elements.
type rules struct {
	state datapath.State
	seen  map[datapath.Element]bool // the keys of the collected elements
}

func (r *rules) add(e datapath.Element, host netip.Addr) {
	e.Net = netip.PrefixFrom(host, host.BitLen())
	if !r.seen[e.Key()] {
		r.seen[e.Key()] = true
		r.state.Elements = append(r.state.Elements, e)
	}
}

// relay adds the firewall elements that relay a pair. It does not enable forwarding, because no other host may turn
// this host into a router.
func (r *rules) relay(p cluster.Relay, a, b netip.AddrPort, sourceAddr func(netip.Addr) netip.Addr) {
	for _, w := range []struct {
		from, to netip.AddrPort
		port     uint16
	}{{a, b, p.Port}, {b, a, p.Port + 1}} {
		r.add(datapath.Element{Set: datapath.SetRelay, Port: w.port, To: w.to.Addr(), ToPort: w.to.Port()}, w.from.Addr())
		r.add(datapath.Element{Set: datapath.SetRelayed, To: w.to.Addr(), Port: w.to.Port()}, w.from.Addr())
		r.add(datapath.Element{Set: datapath.SetRelayAs, To: sourceAddr(w.to.Addr())}, w.to.Addr())
	}
}

// direct adds the elements that redirect empty packets for a relay to the host behind it, as probes of the direct
// path.
func (r *rules) direct(relay, host netip.AddrPort) {
	if relay.Addr().Is4() == host.Addr().Is4() {
		r.add(datapath.Element{Set: datapath.SetDirect, Port: relay.Port(), To: host.Addr()}, relay.Addr())
		r.add(datapath.Element{Set: datapath.SetDirectPort, Port: relay.Port(), ToPort: host.Port()}, host.Addr())
	}
}
