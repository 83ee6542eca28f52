package blocks

import (
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Share returns how many addresses a host should request at least: as many as it already has, so that requests are
// rare. In a small cluster, [FairShare] is larger at first.
func (m Map) Share(host string) uint64 {
	first := uint64(4)
	if bits := m.Subnet.Addr().BitLen() - m.Subnet.Bits(); bits > 8 {
		first = 1 << min(bits-6, 16)
	}
	return max(Size(m.Of(host)), first)
}

// maxFairShare limits a fair share to about the number of containers that a Linux bridge takes.
const maxFairShare = 1024

// FairShare returns how many addresses of a range each of a number of hosts should own, so that it can start containers
// while the others are off. Half of the range is left for hosts that join later or need more.
func FairShare(within netipx.IPRange, hosts int) uint64 {
	return min(size(within)/2/uint64(max(hosts, 1)), maxFairShare)
}

// SizeIn returns how many addresses of a range a host owns.
func (m Map) SizeIn(host string, within netipx.IPRange) uint64 {
	var parts []netipx.IPRange
	for _, r := range m.Of(host) {
		if r.Overlaps(within) {
			parts = append(parts, netipx.IPRangeFrom(clamp(r, within)))
		}
	}
	return Size(parts)
}

// clamp returns the ends of the part of r that lies in within. If there is none, last is less than first.
func clamp(r, within netipx.IPRange) (first, last netip.Addr) {
	first, last = r.From(), r.To()
	if first.Less(within.From()) {
		first = within.From()
	}
	if within.To().Less(last) {
		last = within.To()
	}
	return first, last
}

// Spare returns a range inside within that a host can give away: the upper half of its largest gap between used
// addresses, but no more than most addresses. It takes the upper half because addresses are assigned from the lowest.
// used lists the addresses that the host needs.
func (m Map) Spare(host string, within netipx.IPRange, used []netip.Addr, most uint64) (netipx.IPRange, bool) {
	used = slices.Clone(used)
	slices.SortFunc(used, netip.Addr.Compare)
	var gap netipx.IPRange
	larger := func(first, last netip.Addr) {
		if r := netipx.IPRangeFrom(first, last); r.IsValid() && (!gap.IsValid() || size(gap) < size(r)) {
			gap = r
		}
	}
	for _, r := range m.Of(host) {
		first, last := clamp(r, within)
		for _, a := range used {
			if !a.Less(first) && !last.Less(a) {
				larger(first, a.Prev())
				first = a.Next()
			}
		}
		larger(first, last)
	}
	if !gap.IsValid() {
		return gap, false
	}
	n := min(most, size(gap)/2+size(gap)%2)
	first := before(gap.To(), n-1)
	for n >= largeTransfer && looksReserved(first) {
		first = first.Next()
	}
	return netipx.IPRangeFrom(first, gap.To()), true
}

// largeTransfer is the size from which a transfer can spare two addresses, so that it starts at x.x.x.1.
const largeTransfer = 256

// looksReserved reports whether people would take an address for that of a network, or for a broadcast address.
func looksReserved(a netip.Addr) bool {
	return a.Is4() && (a.As4()[3] == 0 || a.As4()[3] == 255)
}

// Between returns the range from a to a neighboring block of the host to, so that transferring it adds no block to the
// map. The range lies in one block of host, and contains no address of used except a.
func (m Map) Between(host, to string, a netip.Addr, used []netip.Addr) (r netipx.IPRange, ok bool) {
	add := func(n int, with netipx.IPRange) {
		needed := func(u netip.Addr) bool { return u != a && with.Contains(u) }
		if n >= 0 && n < len(m.Blocks) && m.Blocks[n].Host == to && !slices.ContainsFunc(used, needed) && (!ok || size(with) < size(r)) {
			r, ok = with, true
		}
	}
	for n, b := range m.Blocks {
		if end := m.end(n); b.Host == host && !a.Less(b.From) && !end.Less(a) {
			add(n-1, netipx.IPRangeFrom(b.From, a))
			add(n+1, netipx.IPRangeFrom(a, end))
		}
	}
	return r, ok
}

// size returns the number of addresses in a range, capped at math.MaxUint64.
func size(r netipx.IPRange) uint64 {
	first, last := r.From().As16(), r.To().As16()
	low, borrow := bits.Sub64(binary.BigEndian.Uint64(last[8:]), binary.BigEndian.Uint64(first[8:]), 0)
	high, _ := bits.Sub64(binary.BigEndian.Uint64(last[:8]), binary.BigEndian.Uint64(first[:8]), borrow)
	if high > 0 || low == math.MaxUint64 {
		return math.MaxUint64
	}
	return low + 1
}

// before returns the address that is n addresses before a.
func before(a netip.Addr, n uint64) netip.Addr {
	b := a.As16()
	low, borrow := bits.Sub64(binary.BigEndian.Uint64(b[8:]), n, 0)
	binary.BigEndian.PutUint64(b[8:], low)
	binary.BigEndian.PutUint64(b[:8], binary.BigEndian.Uint64(b[:8])-borrow)
	if a.Is4() {
		return netip.AddrFrom16(b).Unmap()
	}
	return netip.AddrFrom16(b)
}
