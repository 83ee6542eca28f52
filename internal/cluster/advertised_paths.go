package cluster

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Ways is the path information that a host advertises for encrypted packets. It is empty if the host has one underlay
// and all hosts reach each other directly. Hosts are identified by the short form of their public keys (Key.Short).
type Ways struct {
	Lacks  []uint64 `json:"lacks,omitempty"`  // hosts to which the advertising host has no direct path
	Relays []Relay  `json:"relays,omitempty"` // pairs of hosts for which the advertising host relays packets
	Seen   []SeenAt `json:"seen,omitempty"`   // hosts whose packets come from an address that they do not advertise
	// Also lists the host's addresses on further underlays, besides the Endpoint of its EncryptionPeer, in order of
	// preference. Unencrypted networks advertise it too, for control messages.
	Also []netip.AddrPort `json:"also,omitempty"`
	// Near has the round-trip times to other hosts, while the host needs relays.
	Near []Distance `json:"near,omitempty"`
}

// Distance is the round-trip time to a host: 2^Log ms, rounded up.
type Distance struct {
	Host uint64 `json:"host"`
	Log  uint8  `json:"log"`
}

// MostDistance is the maximum of Distance.Log, which stands for about four seconds.
const MostDistance = 12

// Relay is a pair of hosts whose encrypted packets a third host relays. A, the lower one, sends its packets for B to
// the relay's UDP port Port, which is even. B sends its packets for A to Port+1.
type Relay struct {
	A    uint64 `json:"a"`
	B    uint64 `json:"b"`
	Port uint16 `json:"port"`
}

// SeenAt is the source address at which a host's encrypted packets are seen.
type SeenAt struct {
	Host uint64         `json:"host"`
	At   netip.AddrPort `json:"at"`
}

// MostWays is the maximum number of entries in each list of the path information (Ways).
const MostWays = 255

// MostUnderlays is the highest number of underlays of a host.
const MostUnderlays = 4

// Empty reports whether all lists are empty.
func (w Ways) Empty() bool {
	return len(w.Lacks)+len(w.Relays)+len(w.Seen)+len(w.Also)+len(w.Near) == 0
}

// Same reports whether w and o hold the same path information.
func (w Ways) Same(o Ways) bool {
	return slices.Equal(w.Lacks, o.Lacks) && slices.Equal(w.Relays, o.Relays) && slices.Equal(w.Seen, o.Seen) &&
		slices.Equal(w.Also, o.Also) && slices.Equal(w.Near, o.Near)
}

// Port returns the relay port to which one host sends its packets for another, if this pair is relayed.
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
	needsEncryption := len(w.Lacks)+len(w.Relays)+len(w.Seen)+len(w.Near) > 0
	longest := max(len(w.Lacks), len(w.Relays), len(w.Seen), len(w.Near))
	if p.Encryption == (EncryptionPeer{}) && needsEncryption || longest > MostWays || len(w.Also) >= MostUnderlays {
		return fmt.Errorf("advertisement of %s: too many path entries", p.Host)
	}
	for _, r := range w.Relays {
		if r.A >= r.B || r.Port < 1024 || r.Port%2 != 0 {
			return fmt.Errorf("advertisement of %s: invalid relay entry with port %d", p.Host, r.Port)
		}
	}
	for _, s := range w.Seen {
		if !validEndpoint(s.At) {
			return fmt.Errorf("advertisement of %s: invalid source address %s", p.Host, s.At)
		}
	}
	for _, n := range w.Near {
		if n.Log > MostDistance {
			return fmt.Errorf("advertisement of %s: a round trip of 2^%d ms is too long", p.Host, n.Log)
		}
	}
	for _, e := range w.Also {
		if !validEndpoint(e) {
			return fmt.Errorf("advertisement of %s: %s is not a valid endpoint for encrypted packets", p.Host, e)
		}
	}
	return nil
}

var broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// validEndpoint reports whether e is a unicast address and port at which a host can receive packets.
func validEndpoint(e netip.AddrPort) bool {
	a := e.Addr()
	return e.IsValid() && e.Port() != 0 && !a.IsUnspecified() && a != broadcast && !a.IsMulticast() && !a.IsLoopback() && !a.Is4In6() && a.Zone() == ""
}

// Endpoints returns the addresses at which the host receives encrypted packets, in order of preference.
func (s EncryptedPeer) Endpoints() []netip.AddrPort {
	return append([]netip.AddrPort{s.Endpoint}, s.Ways.Also...)
}

// EncryptedPeer is another host that shares an encrypted network with this one.
type EncryptedPeer struct {
	Host string // the peer's host ID
	Name string
	EncryptionPeer
	Ways        Ways
	Networks    []uint32 // VNIs of the encrypted networks that both hosts have
	Unreachable bool
	version     uint64
}

// Same reports whether s and o agree in everything that decides the path to the host.
func (s EncryptedPeer) Same(o EncryptedPeer) bool {
	return s.EncryptionPeer == o.EncryptionPeer && s.Unreachable == o.Unreachable && s.Ways.Same(o.Ways) && slices.Equal(s.Networks, o.Networks)
}

// WireGuardPeers returns the hosts that share a WireGuard network with this one, sorted by key.
func (t *Table) WireGuardPeers() []EncryptedPeer { return t.encryptedPeers(false) }

// IPsecPeers returns the hosts that share an IPsec network with this one, sorted by key.
func (t *Table) IPsecPeers() []EncryptedPeer { return t.encryptedPeers(true) }

func (t *Table) encryptedPeers(ipsec bool) []EncryptedPeer {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[datapath.Key]EncryptedPeer{}
	for vni, o := range t.own {
		own := o.Advertisement
		if own.Gone || own.Encryption == (EncryptionPeer{}) || own.Encryption.IPsec() != ipsec {
			continue
		}
		for id, h := range t.hosts {
			p, ok := h.advertisements[vni]
			if !ok || p.Gone || !own.joins(p) || p.Encryption.Key == own.Encryption.Key {
				continue
			}
			s, known := all[p.Encryption.Key]
			if !known || p.Version >= s.version {
				s = EncryptedPeer{
					Host: id, Name: h.name, EncryptionPeer: p.Encryption, Ways: p.Ways,
					Unreachable: !h.unreachable.IsZero(), version: p.Version, Networks: s.Networks,
				}
			}
			s.Networks = append(s.Networks, vni)
			all[p.Encryption.Key] = s
		}
	}
	list := make([]EncryptedPeer, 0, len(all))
	for _, s := range all {
		slices.Sort(s.Networks)
		s.Networks = slices.Compact(s.Networks)
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b EncryptedPeer) int { return slices.Compare(a.Key[:], b.Key[:]) })
	return list
}
