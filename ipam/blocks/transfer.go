package blocks

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Agree returns the map with new terms, at the next revision.
func (m Map) Agree(options map[string]string, gateway netip.Addr) Map {
	m.Terms = Terms{m.Terms.Revision + 1, options, gateway}
	return m
}

// Give returns the map after the host from transfers a range to the host to, whose name is name. If to is "", nobody
// owns the range afterwards. from must own the whole range.
func (m Map) Give(from, to, name string, r netipx.IPRange) (Map, error) {
	version := uint64(0)
	for n, b := range m.Blocks {
		if m.end(n).Less(r.From()) || r.To().Less(b.From) {
			continue
		}
		if b.Host != from {
			return m, fmt.Errorf("%s belongs to host %s", r, m.Name(b.Host))
		}
		version = max(version, b.Version+1)
	}
	if version == 0 {
		return m, fmt.Errorf("%s is not in subnet %s", r, m.Subnet)
	}
	if version > maxVersion {
		return m, fmt.Errorf("%s: the versions of this space are used up; create another one", r)
	}
	out := m.with(m.level(from, m.put(r, to, version)), m.Names, map[string]string{to: name})
	if len(out.Blocks) > MaxBlocks && len(out.Blocks) > len(m.Blocks) {
		return m, fmt.Errorf("the space is divided into %d blocks already; request addresses next to those that this host has", len(m.Blocks))
	}
	return out, nil
}

// put returns the blocks with another owner for some addresses.
func (m Map) put(r netipx.IPRange, host string, version uint64) (all []Block) {
	after := r.To().Next()
	for n, b := range m.Blocks {
		end := m.end(n)
		if b.From.Less(r.From()) {
			all = append(all, b)
		}
		if !r.From().Less(b.From) && !end.Less(r.From()) {
			all = append(all, Block{r.From(), host, version})
		}
		if r.To().Less(end) {
			if b.From.Less(after) {
				b.From = after
			}
			all = append(all, b)
		}
	}
	return all
}

// level raises the versions of neighboring blocks of their owner to the highest one, so that they
// become one block.
func (m Map) level(owner string, all []Block) []Block {
	for n := 0; n < len(all); {
		end, version := n, uint64(0)
		for ; end < len(all) && all[end].Host == all[n].Host; end++ {
			version = max(version, all[end].Version)
		}
		for ; n < end; n++ {
			if all[n].Host == owner {
				all[n].Version = version
			}
		}
	}
	return all
}

// TakeOver returns the map after the host by takes over all blocks of hosts that will never return. The versions jump
// once for each of those hosts, because they may have taken over blocks from each other unnoticed.
func (m Map) TakeOver(gone map[string]bool, by, name string) Map {
	all := slices.Clone(m.Blocks)
	for n, b := range all {
		if gone[b.Host] {
			all[n].Host, all[n].Version = by, min((b.Version/takeOver+uint64(len(gone)))*takeOver, maxVersion)
		}
	}
	return m.with(all, m.Names, map[string]string{by: name})
}

// Return returns the map after a host returns its unused single addresses to the host that owns the blocks on both
// sides. Requests for fixed addresses fragment blocks in this way.
func (m Map) Return(host string, used func(netip.Addr) bool) Map {
	out := m
	for n, b := range m.Blocks {
		if n == 0 || n+1 == len(m.Blocks) || b.Host != host || b.From != m.end(n) || used(b.From) {
			continue
		}
		around := m.Blocks[n-1].Host
		if around == "" || around == host || around != m.Blocks[n+1].Host {
			continue
		}
		if next, err := out.Give(host, around, m.Names[around], netipx.IPRangeFrom(b.From, b.From)); err == nil {
			out = next
		}
	}
	return out
}

// Share returns how many addresses a host should ask for: as many as it already has, so that it seldom asks. The first
// share is small, to leave room for many hosts.
func (m Map) Share(host string) uint64 {
	first := uint64(4)
	if bits := m.Subnet.Addr().BitLen() - m.Subnet.Bits(); bits > 8 {
		first = 1 << min(bits-6, 16)
	}
	return max(Size(m.Of(host)), first)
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
		first, last := r.From(), r.To()
		if first.Less(within.From()) {
			first = within.From()
		}
		if within.To().Less(last) {
			last = within.To()
		}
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
	return netipx.IPRangeFrom(before(gap.To(), n-1), gap.To()), true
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

// before returns the nth address before one.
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
