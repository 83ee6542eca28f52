package ways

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

func cipherAt(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, 7957) }

// region simulates the hosts of one encrypted network. They get each other's advertisements at once. The kernel's state
// is derived from which hosts reach each other.
type region struct {
	t      *testing.T
	now    time.Time
	hosts  []cluster.EncryptedPeer // as other hosts see them
	ways   []*Finder
	states []map[datapath.Key]*datapath.CipherState
	// cut has the pairs without a direct path; dead has the hosts that relay nothing.
	cut     map[pair]bool
	dead    map[int]bool
	idle    map[int]bool    // hosts that do not forward
	stopped map[int]bool    // hosts without a plugin
	deaf    map[[2]int]bool // direct packets from the first to the second are lost
	aside   bool            // relays send from an address other than their known one
	every   int             // seconds between a host's packets to another, if not 1
	phase   []int           // the second of that period in which each host sends
	rules   []datapath.State

	underlays [][]netip.Prefix // of each host
	also      [][]netip.AddrPort
	unplugged map[netip.AddrPort]bool    // addresses whose link carries nothing
	apart     []map[string]time.Duration // round-trip times
}

func newRegion(t *testing.T, count int) *region {
	t.Helper()
	x := &region{t: t, now: time.Now(), cut: map[pair]bool{}, dead: map[int]bool{}, idle: map[int]bool{}, stopped: map[int]bool{}, deaf: map[[2]int]bool{}, every: 1, unplugged: map[netip.AddrPort]bool{}}
	for n := range count {
		key := datapath.Key{byte(n + 1)}
		x.hosts = append(x.hosts, cluster.EncryptedPeer{Host: id(n), Name: id(n), Cipher: cluster.Cipher{Key: key, Endpoint: cipherAt(vtep(n))}, Networks: []uint32{42}})
		x.ways = append(x.ways, &Finder{})
		x.states = append(x.states, map[datapath.Key]*datapath.CipherState{})
		x.phase, x.rules = append(x.phase, 0), append(x.rules, datapath.State{})
		x.underlays, x.apart, x.also = append(x.underlays, nil), append(x.apart, nil), append(x.also, nil)
	}
	for n := range count {
		for o, h := range x.hosts {
			if o != n {
				x.states[n][h.Key] = &datapath.CipherState{Key: h.Key, Endpoint: h.Endpoint}
			}
		}
	}
	return x
}

// places returns the endpoints at which a host receives, whatever it currently advertises.
func (x *region) places(n int) []netip.AddrPort {
	return append([]netip.AddrPort{cipherAt(vtep(n))}, x.also[n]...)
}

func (x *region) short(n int) uint64 { return x.hosts[n].Key.Short() }

// part cuts or restores the direct paths between all hosts.
func (x *region) part(apart bool) {
	for a := range x.hosts {
		for b := range a {
			x.cut[pairOf(x.short(a), x.short(b))] = apart
		}
	}
}

func (x *region) direct(from, to int) bool {
	return !x.cut[pairOf(x.short(from), x.short(to))] && !x.deaf[[2]int{from, to}] && !x.dead[from] && !x.dead[to]
}

// carries reports whether a packet from one host reaches another, and which source the receiver sees.
func (x *region) carries(from, to int) (at netip.AddrPort, ok bool) {
	s := x.states[from][x.hosts[to].Key]
	if i := slices.Index(x.places(to), s.Endpoint); i >= 0 {
		at := x.places(from)[i] // the address on the same LAN
		return at, x.direct(from, to) && !x.unplugged[at] && !x.unplugged[s.Endpoint]
	}
	for r, h := range x.hosts {
		port, offers := h.Ways.Port(x.short(from), x.short(to))
		own, other := h.Endpoint.Addr(), vtep(r+100)
		if offers && s.Endpoint.Port() == port && (s.Endpoint.Addr() == own || s.Endpoint.Addr() == other) {
			if x.aside {
				own = other
			}
			return netip.AddrPortFrom(own, port^1), !x.dead[r]
		}
	}
	return at, false
}

// redirects reports whether a host's firewall sends empty packets for another one directly.
func (x *region) redirects(from, to int) bool {
	at := x.states[from][x.hosts[to].Key].Endpoint
	return at == x.hosts[to].Endpoint || slices.ContainsFunc(x.rules[from].Elements, func(e datapath.Element) bool {
		return e.Set == datapath.SetDirect && e.Net.Addr() == at.Addr() && e.Port == at.Port() && e.To == x.hosts[to].Endpoint.Addr()
	})
}

// second simulates one second, in which each host sends to every other.
func (x *region) second() {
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
	for n, w := range x.ways {
		if x.stopped[n] {
			continue
		}
		others := slices.Delete(slices.Clone(x.hosts), n, n+1)
		var states []datapath.CipherState
		for _, s := range x.states[n] {
			states = append(states, *s)
		}
		for _, k := range w.Look(x.short(n), others, states, x.underlays[n], x.now) {
			to := slices.IndexFunc(x.hosts, func(h cluster.EncryptedPeer) bool { return h.Key == k.Key })
			if k.Endpoint.IsValid() {
				x.states[n][k.Key].Endpoint = k.Endpoint
			}
			if k.Endpoint.IsValid() || slices.Contains(x.places(to), x.states[n][k.Key].Endpoint) {
				if at, ok := x.carries(n, to); ok {
					s := x.states[to][x.hosts[n].Key]
					s.Received, s.Endpoint = s.Received+emptyPacket, at
				}
			} else if x.direct(n, to) && x.redirects(n, to) { // the empty packet goes directly
				s := x.states[to][x.hosts[n].Key]
				s.Received, s.Endpoint = s.Received+emptyPacket, x.hosts[n].Endpoint
			}
		}
		w.Relay(x.hosts[n].Key, others, FirstPort(7957), x.host(n), x.now)
		x.hosts[n].Ways = w.Last().Advertised
		x.hosts[n].Ways.Also = x.also[n]
	}
	for n, w := range x.ways {
		x.rules[n] = w.Last().State // the firewall gets the rules a little later
	}
}

func (x *region) host(n int) Host {
	return Host{
		Facing:    func(netip.Addr) netip.Addr { return vtep(n) },
		Forwards:  func(bool) bool { return !x.idle[n] },
		RoundTrip: func(host string) time.Duration { return x.apart[n][host] },
	}
}

func (x *region) seconds(count int) {
	for range count {
		x.second()
	}
}

// lost runs for some seconds, and returns in how many of them packets from one host to another are lost.
func (x *region) lost(from, to, count int) (lost int) {
	for range count {
		x.second()
		if _, ok := x.carries(from, to); !ok {
			lost++
		}
	}
	return lost
}

// takes returns how many seconds pass until a condition holds.
func (x *region) takes(what string, most int, f func() bool) {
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

func (x *region) reach(a, b int) func() bool {
	return func() bool {
		_, there := x.carries(a, b)
		_, back := x.carries(b, a)
		return there && back
	}
}

// relayOf returns the host that relays for a to b, or -1.
func (x *region) relayOf(a, b int) int {
	return slices.IndexFunc(x.hosts, func(h cluster.EncryptedPeer) bool { return h.Key == x.ways[a].hosts[x.hosts[b].Key].via })
}
