package paths

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

func id(host int) string { return string(rune('a' + host)) }

func vtep(host int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(host + 1)}) }

func wireGuardEndpoint(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, 7957) }

// simulation models the hosts of one encrypted network. They get each other's advertisements at once. The kernel's
// state is derived from which hosts reach each other.
type simulation struct {
	t       *testing.T
	now     time.Time
	hosts   []cluster.EncryptedPeer // each host as the other hosts see it
	finders []*Finder
	states  []map[datapath.Key]*datapath.PeerState
	// cut holds the pairs without a direct path. dead holds the hosts that neither send nor relay.
	cut              map[pair]bool
	dead             map[int]bool
	notForwarding    map[int]bool    // hosts that do not forward
	stopped          map[int]bool    // hosts without a plugin
	oneWayLoss       map[[2]int]bool // direct packets from the first host to the second host are lost
	multihomedRelays bool            // relays send from an address other than their known one
	every            int             // seconds between two packets from one host to another
	phase            []int           // the second within the sending period in which each host sends
	rules            []datapath.State

	underlays [][]netip.Prefix // the underlay subnets of each host
	also      [][]netip.AddrPort
	unplugged map[netip.AddrPort]bool    // addresses whose link carries nothing
	rtts      []map[string]time.Duration // each host's round-trip times to the other hosts
}

func newSimulation(t *testing.T, count int) *simulation {
	t.Helper()
	x := &simulation{
		t: t, now: time.Now(), every: 1,
		cut: map[pair]bool{}, dead: map[int]bool{}, notForwarding: map[int]bool{}, stopped: map[int]bool{},
		oneWayLoss: map[[2]int]bool{}, unplugged: map[netip.AddrPort]bool{},
	}
	for n := range count {
		key := datapath.Key{byte(n + 1)}
		x.hosts = append(x.hosts, cluster.EncryptedPeer{
			Host: id(n), Name: id(n), Key: key, Endpoint: wireGuardEndpoint(vtep(n)), Networks: []uint32{42},
		})
		x.finders = append(x.finders, &Finder{})
		x.states = append(x.states, map[datapath.Key]*datapath.PeerState{})
		x.phase, x.rules = append(x.phase, 0), append(x.rules, datapath.State{})
		x.underlays, x.rtts, x.also = append(x.underlays, nil), append(x.rtts, nil), append(x.also, nil)
	}
	for n := range count {
		for o, h := range x.hosts {
			if o != n {
				x.states[n][h.Key] = &datapath.PeerState{Key: h.Key, Endpoint: h.Endpoint}
			}
		}
	}
	return x
}

// endpoints returns the endpoints at which a host receives, whatever it currently advertises.
func (x *simulation) endpoints(n int) []netip.AddrPort {
	return append([]netip.AddrPort{wireGuardEndpoint(vtep(n))}, x.also[n]...)
}

func (x *simulation) short(n int) uint64 { return x.hosts[n].Key.Short() }

// partition cuts or restores the direct paths between all hosts.
func (x *simulation) partition(apart bool) {
	for a := range x.hosts {
		for b := range a {
			x.cut[pairOf(x.short(a), x.short(b))] = apart
		}
	}
}

func (x *simulation) direct(from, to int) bool {
	return !x.cut[pairOf(x.short(from), x.short(to))] && !x.oneWayLoss[[2]int{from, to}] && !x.dead[from] && !x.dead[to]
}

// carries reports whether a packet from one host reaches another, and which source the receiver sees.
func (x *simulation) carries(from, to int) (at netip.AddrPort, ok bool) {
	s := x.states[from][x.hosts[to].Key]
	if i := slices.Index(x.endpoints(to), s.Endpoint); i >= 0 {
		at := x.endpoints(from)[i] // the sender's endpoint on the LAN of the destination endpoint
		return at, x.direct(from, to) && !x.unplugged[at] && !x.unplugged[s.Endpoint]
	}
	for r, h := range x.hosts {
		port, offers := h.Ways.Port(x.short(from), x.short(to))
		own, other := h.Endpoint.Addr(), vtep(r+100)
		if offers && s.Endpoint.Port() == port && (s.Endpoint.Addr() == own || s.Endpoint.Addr() == other) {
			if x.multihomedRelays {
				own = other
			}
			return netip.AddrPortFrom(own, port^1), !x.dead[r]
		}
	}
	return at, false
}

// redirects reports whether the firewall of host from sends its probes for host to on the direct path.
func (x *simulation) redirects(from, to int) bool {
	at := x.states[from][x.hosts[to].Key].Endpoint
	return at == x.hosts[to].Endpoint || slices.ContainsFunc(x.rules[from].Elements, func(e datapath.Element) bool {
		return e.Set == datapath.SetDirect && e.Net.Addr() == at.Addr() && e.Port == at.Port() && e.To == x.hosts[to].Endpoint.Addr()
	})
}

// second simulates one second, in which each host sends to every other host.
func (x *simulation) second() {
	x.now = x.now.Add(time.Second)
	for from := range x.hosts {
		for to := range x.hosts {
			if from == to || (int(x.now.Unix())+x.phase[from])%x.every != 0 {
				continue
			}
			x.states[from][x.hosts[to].Key].Sent += 100
			if at, ok := x.carries(from, to); ok {
				s := x.states[to][x.hosts[from].Key]
				s.Received, s.Handshake, s.Endpoint = s.Received+100, x.now, at
			}
		}
	}
	for n, w := range x.finders {
		if x.stopped[n] {
			continue
		}
		others := slices.Delete(slices.Clone(x.hosts), n, n+1)
		var states []datapath.PeerState
		for _, s := range x.states[n] {
			states = append(states, *s)
		}
		for _, k := range w.Look(x.short(n), others, states, x.underlays[n], x.now) {
			to := slices.IndexFunc(x.hosts, func(h cluster.EncryptedPeer) bool { return h.Key == k.Key })
			if k.Endpoint.IsValid() {
				x.states[n][k.Key].Endpoint = k.Endpoint
			}
			if k.Endpoint.IsValid() || slices.Contains(x.endpoints(to), x.states[n][k.Key].Endpoint) {
				if at, ok := x.carries(n, to); ok {
					s := x.states[to][x.hosts[n].Key]
					s.Received, s.Endpoint = s.Received+emptyPacket, at
				}
			} else if x.direct(n, to) && x.redirects(n, to) { // the empty probe packet takes the direct path
				s := x.states[to][x.hosts[n].Key]
				s.Received, s.Endpoint = s.Received+emptyPacket, x.hosts[n].Endpoint
			}
		}
		w.Relay(x.hosts[n].Key, others, FirstPort(7957), x.host(n), x.now)
		x.hosts[n].Ways = w.Last().Advertised
		x.hosts[n].Ways.Also = x.also[n]
	}
	for n, w := range x.finders {
		x.rules[n] = w.Last().State // the firewall gets the rules a little later
	}
}

func (x *simulation) host(n int) Host {
	return Host{
		Facing:    func(netip.Addr) netip.Addr { return vtep(n) },
		Forwards:  func(bool) bool { return !x.notForwarding[n] },
		RoundTrip: func(host string) time.Duration { return x.rtts[n][host] },
	}
}

func (x *simulation) seconds(count int) {
	for range count {
		x.second()
	}
}

// lost runs for some seconds, and returns in how many of them packets from one host to another are lost.
func (x *simulation) lost(from, to, count int) (lost int) {
	for range count {
		x.second()
		if _, ok := x.carries(from, to); !ok {
			lost++
		}
	}
	return lost
}

// expectWithin simulates seconds until f returns true, and fails the test if that needs more than most seconds.
func (x *simulation) expectWithin(what string, most int, f func() bool) {
	x.t.Helper()
	for n := range most + 1 {
		if f() {
			x.t.Logf("%s after %d s", what, n)
			return
		}
		x.second()
	}
	x.t.Errorf("%s: not within %d s", what, most)
}

func (x *simulation) reach(a, b int) func() bool {
	return func() bool {
		_, there := x.carries(a, b)
		_, back := x.carries(b, a)
		return there && back
	}
}

// relayOf returns the host that relays packets from host a to host b, or -1.
func (x *simulation) relayOf(a, b int) int {
	return slices.IndexFunc(x.hosts, func(h cluster.EncryptedPeer) bool { return h.Key == x.finders[a].hosts[x.hosts[b].Key].via })
}
