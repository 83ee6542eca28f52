package blocks

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Agree returns the map with a new pool configuration, at the next revision.
func (m Map) Agree(options map[string]string, gateway netip.Addr) Map {
	m.Config = PoolConfig{m.Config.Revision + 1, options, gateway}
	return m
}

// Give returns the map after the range r is transferred between two hosts. from and to are their IDs, and name is the
// receiver's host name. If to is "", nobody owns the range afterwards. The giving host must own the whole range.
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

// put returns the map's blocks with the range r assigned to host, at the given version.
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

// fragmented is the number of blocks above which merging them matters more than [Map.Preferred].
const fragmented = MaxBlocks / 4

// level raises the versions of adjacent blocks of one owner to the highest among them, so that they merge into one
// block. Blocks that were taken over stay apart from the others, unless the map is fragmented.
func (m Map) level(owner string, all []Block) []Block {
	merge := func(a, b Block) bool {
		return a.Host == b.Host && (a.takeovers() == b.takeovers() || len(all) > fragmented)
	}
	for n := 0; n < len(all); {
		end, version := n, uint64(0)
		for ; end < len(all) && merge(all[n], all[end]); end++ {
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
			all[n].Host, all[n].Version = by, min((b.takeovers()+uint64(len(gone)))*takeOver, maxVersion)
		}
	}
	return m.with(all, m.Names, map[string]string{by: name})
}

// takeovers returns how often the version of a block has jumped in a takeover.
func (b Block) takeovers() uint64 { return b.Version / takeOver }

// Preferred returns those blocks of a host that were taken over least often, in order. The others come last, because
// their former owner may return with its containers, and clients may still expect these there.
func (m Map) Preferred(host string) (list []netipx.IPRange) {
	fewest := uint64(maxVersion)
	for _, b := range m.Blocks {
		if b.Host == host {
			fewest = min(fewest, b.takeovers())
		}
	}
	for n, b := range m.Blocks {
		if b.Host == host && b.takeovers() == fewest {
			list = append(list, netipx.IPRangeFrom(b.From, m.end(n)))
		}
	}
	return list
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
