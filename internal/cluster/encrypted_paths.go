package cluster

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Ways is what a host tells of the ways that encrypted packets take. Where all hosts reach each other, it is empty. Hosts
// are named by the Short of their keys.
type Ways struct {
	Lacks  []uint64 `json:"lacks,omitempty"`  // hosts to which it has no direct way
	Relays []Relay  `json:"relays,omitempty"` // what it passes on
	Seen   []Sight  `json:"seen,omitempty"`   // hosts whose packets come from elsewhere than they say
	// Also has where the host receives besides the Endpoint of its Cipher, the preferred place first. Networks that are not
	// encrypted have it too, for messages between hosts.
	Also []netip.AddrPort `json:"also,omitempty"`
	// Near has the round-trip times to other hosts, while the host needs relays.
	Near []Distance `json:"near,omitempty"`
}

// Distance is the round-trip time to a host: 2^Log ms, rounded up.
type Distance struct {
	Host uint64 `json:"host"`
	Log  uint8  `json:"log"`
}

// MostDistance is the highest Log of a Distance: some seconds.
const MostDistance = 12

// Relay is a pair of hosts whose encrypted packets a third one passes on. A, the lower one, sends what is for B to the UDP
// port Port, which is even, and B to the next one what is for A.
type Relay struct {
	A    uint64 `json:"a"`
	B    uint64 `json:"b"`
	Port uint16 `json:"port"`
}

// Sight is where a host's encrypted packets come from.
type Sight struct {
	Host uint64         `json:"host"`
	At   netip.AddrPort `json:"at"`
}

// MostWays is the highest number of entries in each list of Ways.
const MostWays = 255

// MostUnderlays is the highest number of underlays of a host.
const MostUnderlays = 4

// Empty reports whether there is nothing to tell.
func (w Ways) Empty() bool {
	return len(w.Lacks)+len(w.Relays)+len(w.Seen)+len(w.Also)+len(w.Near) == 0
}

// Same compares two Ways.
func (w Ways) Same(o Ways) bool {
	return slices.Equal(w.Lacks, o.Lacks) && slices.Equal(w.Relays, o.Relays) && slices.Equal(w.Seen, o.Seen) && slices.Equal(w.Also, o.Also) && slices.Equal(w.Near, o.Near)
}

// Port returns the port to which one host sends what is for another one, if this pair is relayed.
func (w Ways) Port(from, to uint64) (uint16, bool) {
	i := slices.IndexFunc(w.Relays, func(r Relay) bool { return r.A == min(from, to) && r.B == max(from, to) })
	switch {
	case i < 0:
		return 0, false
	case from > to:
		return w.Relays[i].Port + 1, true
	}
	return w.Relays[i].Port, true
}

func (p Advertisement) checkWays() error {
	w := p.Ways
	if p.Cipher == (Cipher{}) && len(w.Lacks)+len(w.Relays)+len(w.Seen)+len(w.Near) > 0 || max(len(w.Lacks), len(w.Relays), len(w.Seen), len(w.Near)) > MostWays || len(w.Also) >= MostUnderlays {
		return fmt.Errorf("advertisement of %s: too many ways for encrypted packets", p.Host)
	}
	for _, r := range w.Relays {
		if r.A >= r.B || r.Port < 1024 || r.Port%2 != 0 {
			return fmt.Errorf("advertisement of %s: port %d is not one of a relay", p.Host, r.Port)
		}
	}
	for _, s := range w.Seen {
		if !receives(s.At) {
			return fmt.Errorf("advertisement of %s: no host sends from %s", p.Host, s.At)
		}
	}
	for _, n := range w.Near {
		if n.Log > MostDistance {
			return fmt.Errorf("advertisement of %s: a round trip of 2^%d ms is too long", p.Host, n.Log)
		}
	}
	for _, e := range w.Also {
		if !receives(e) {
			return fmt.Errorf("advertisement of %s: %s is not where a host receives encrypted packets", p.Host, e)
		}
	}
	return nil
}

var broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// receives reports whether a host can receive encrypted packets there.
func receives(e netip.AddrPort) bool {
	a := e.Addr()
	return e.IsValid() && e.Port() != 0 && !a.IsUnspecified() && a != broadcast && !a.IsMulticast() && !a.IsLoopback() && !a.Is4In6() && a.Zone() == ""
}

// Places returns where a host says that it receives encrypted packets, the preferred place first.
func (s Sealed) Places() []netip.AddrPort {
	return append([]netip.AddrPort{s.Endpoint}, s.Ways.Also...)
}

// Sealed is another host that has an encrypted network of this one.
type Sealed struct {
	Host string // its ID
	Name string
	Cipher
	Ways        Ways
	Networks    []uint32 // the encrypted ones that both have
	Unreachable bool
	version     uint64
}

// Same reports whether the packets to a host take the same way, as far as the host knows.
func (s Sealed) Same(o Sealed) bool {
	return s.Cipher == o.Cipher && s.Unreachable == o.Unreachable && s.Ways.Same(o.Ways) && slices.Equal(s.Networks, o.Networks)
}

// Sealed returns the other hosts that have a network of this one that WireGuard encrypts, each once, by key.
func (t *Table) Sealed() []Sealed { return t.sealed(false) }

// SealedByIPsec returns the same for networks that IPsec encrypts.
func (t *Table) SealedByIPsec() []Sealed { return t.sealed(true) }

func (t *Table) sealed(ipsec bool) []Sealed {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[datapath.Key]Sealed{}
	for vni, o := range t.own {
		own := o.Advertisement
		if own.Gone || own.Cipher == (Cipher{}) || own.Cipher.IPsec() != ipsec {
			continue
		}
		for id, h := range t.hosts {
			p, ok := h.advertisements[vni]
			if !ok || p.Gone || !own.joins(p) || p.Cipher.Key == own.Cipher.Key {
				continue
			}
			s, known := all[p.Cipher.Key]
			if !known || p.Version >= s.version {
				s = Sealed{Host: id, Name: h.name, Cipher: p.Cipher, Ways: p.Ways, Unreachable: !h.unreachable.IsZero(), version: p.Version, Networks: s.Networks}
			}
			s.Networks = append(s.Networks, vni)
			all[p.Cipher.Key] = s
		}
	}
	list := make([]Sealed, 0, len(all))
	for _, s := range all {
		slices.Sort(s.Networks)
		s.Networks = slices.Compact(s.Networks)
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b Sealed) int { return slices.Compare(a.Key[:], b.Key[:]) })
	return list
}
