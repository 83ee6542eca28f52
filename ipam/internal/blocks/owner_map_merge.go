package blocks

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// Map says which host owns which addresses of a pool.
type Map struct {
	// Origin is random. It tells apart two spaces that were created with one name. Network advertisements carry it, so
	// it is limited to the characters of a space's name.
	Origin string
	Subnet netip.Prefix
	Config PoolConfig        `json:"Terms"`
	Names  map[string]string // the owners' host names, by ID
	// Blocks are in the order of their addresses. Each ends where the next one begins, and the last
	// one with the subnet, so there are neither gaps nor overlaps.
	Blocks []Block
}

// PoolConfig is the pool configuration that all hosts agree on. A host changes it only if no other host has the
// network, or to set the gateway, and then raises the revision.
type PoolConfig struct {
	Revision uint64            `json:",omitempty"`
	Options  map[string]string `json:",omitempty"` // the IPAM options of the network on the first host
	Gateway  netip.Addr        `json:",omitzero"`
}

// newer reports whether c replaces o. If two hosts set a gateway at once, the lower address wins.
func (c PoolConfig) newer(o PoolConfig) bool {
	return c.Revision > o.Revision || c.Revision == o.Revision && c.Gateway.IsValid() && (!o.Gateway.IsValid() || c.Gateway.Less(o.Gateway))
}

// Block is a run of addresses with one owner.
type Block struct {
	From netip.Addr
	// Host is the ID of the owner. It is "" for an address that is or was a gateway, which nobody assigns.
	Host string `json:",omitempty"`
	// Version grows with each change of owner. Only the owner raises it.
	Version uint64
}

const (
	// MaxBlocks is the number of blocks beyond which a map is not split further. An entry has 60 to 100 bytes.
	MaxBlocks = 512
	// maxMerged limits the blocks of a received or merged map: merging two valid maps can add their blocks.
	maxMerged = 2 * MaxBlocks
	// maxVersion leaves room for the versions of all later owners, and maxLeap is how far a received version may exceed
	// the known one, so that one message cannot use up all versions.
	maxVersion = 1 << 62
	maxLeap    = 1 << 40
	takeOver   = 1 << 32 // the version jump of a takeover; exceeds any number of unreported transfers
	maxText    = 255     // the maximum length of an ID or a name, in bytes
	maxOptions = 16 << 10
)

// ErrOther rejects a map of another space with the same name.
var ErrOther = errors.New("it is another space with the same name")

// New returns the map of a new space. The host owns all addresses.
func New(origin string, subnet netip.Prefix, options map[string]string, host, name string) Map {
	first, _ := allocator.Usable(subnet)
	return Map{Origin: origin, Subnet: subnet, Config: PoolConfig{Options: options}, Names: map[string]string{host: name}, Blocks: []Block{{first, host, 1}}}
}

// Check returns an error if no host could have written the map.
func (m Map) Check() error {
	if err := allocator.CheckSubnet(m.Subnet); err != nil {
		return err
	}
	size := 0
	for k, v := range m.Config.Options {
		size += len(k) + len(v)
	}
	if gw := m.Config.Gateway; gw.IsValid() && (gw.Zone() != "" || !m.Subnet.Contains(gw)) || m.Config.Revision > maxVersion {
		return errors.New("map of blocks: the pool configuration is damaged")
	}
	first, last := allocator.Usable(m.Subnet)
	if space.CheckName(m.Origin) != nil || size > maxOptions ||
		len(m.Blocks) == 0 || len(m.Blocks) > maxMerged || len(m.Names) > len(m.Blocks) || m.Blocks[0].From != first {
		return errors.New("map of blocks: damaged")
	}
	for n, b := range m.Blocks {
		misplaced := n > 0 && !m.Blocks[n-1].From.Less(b.From) || last.Less(b.From) || b.From.Zone() != ""
		if misplaced || b.Version == 0 || b.Version > maxVersion || b.Host != "" && !isText(b.Host) {
			return fmt.Errorf("map of blocks: block %d is damaged", n)
		}
	}
	for id, name := range m.Names {
		if !isText(id) || !isText(name) {
			return errors.New("map of blocks: a host's name is damaged")
		}
	}
	return nil
}

func isText(s string) bool {
	odd := func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	return s != "" && len(s) <= maxText && !strings.ContainsFunc(s, odd)
}

// end returns the last address of a block.
func (m Map) end(n int) netip.Addr {
	if n+1 < len(m.Blocks) {
		return m.Blocks[n+1].From.Prev()
	}
	_, last := allocator.Usable(m.Subnet)
	return last
}

// Owner returns the owner of a usable address.
func (m Map) Owner(a netip.Addr) (host string) {
	for _, b := range m.Blocks {
		if a.Less(b.From) {
			break
		}
		host = b.Host
	}
	return host
}

// Of returns the addresses that a host owns, in order.
func (m Map) Of(host string) (list []netipx.IPRange) {
	for n, b := range m.Blocks {
		if b.Host == host {
			list = append(list, netipx.IPRangeFrom(b.From, m.end(n)))
		}
	}
	return list
}

// Name returns the name of a host, or its ID.
func (m Map) Name(host string) string { return cmp.Or(m.Names[host], host) }

// Merge combines two maps; for each address, the higher version wins. It returns [ErrOther] for a map of another space,
// and another error if the result would be no valid map. m may be empty.
func (m Map) Merge(o Map) (Map, error) {
	if err := o.Check(); err != nil {
		return m, err
	}
	if m.Origin == "" {
		return o.with(o.Blocks, o.Names), nil
	}
	if m.Origin != o.Origin || m.Subnet != o.Subnet {
		return m, ErrOther
	}
	var all []Block
	// x and y index the blocks of m and o that contain the current address, at.
	for x, y, at := 0, 0, m.Blocks[0].From; x < len(m.Blocks); {
		a, b := m.Blocks[x], o.Blocks[y]
		if b.Version > a.Version+maxLeap {
			return m, fmt.Errorf("map of blocks: version %d after %d", b.Version, a.Version)
		}
		// Equal versions with different owners arise only from a duplicate host ID or lost records. The higher ID wins.
		if b.Version > a.Version || b.Version == a.Version && b.Host > a.Host {
			a = b
		}
		a.From = at
		all = append(all, a)
		endX, endY := m.end(x), o.end(y)
		if !endY.Less(endX) {
			x, at = x+1, endX.Next()
		}
		if !endX.Less(endY) {
			y, at = y+1, endY.Next()
		}
	}
	out := m.with(all, m.Names, o.Names)
	if o.Config.Revision > m.Config.Revision+maxLeap {
		return m, fmt.Errorf("map of blocks: revision %d after %d", o.Config.Revision, m.Config.Revision)
	}
	if o.Config.newer(m.Config) {
		out.Config = o.Config
	}
	return out, out.Check()
}

// with returns the map with new blocks, joining equal neighbors. It takes the owners' names from names.
func (m Map) with(all []Block, names ...map[string]string) Map {
	m.Blocks, m.Names = nil, map[string]string{}
	for _, b := range all {
		if n := len(m.Blocks); n > 0 && m.Blocks[n-1].Host == b.Host && m.Blocks[n-1].Version == b.Version {
			continue
		}
		m.Blocks = append(m.Blocks, b)
		for _, known := range names {
			if name := known[b.Host]; name != "" {
				m.Names[b.Host] = name
			}
		}
	}
	return m
}

// NextOwner returns the host from which to request the address want: its owner or, if want is zero, the host with the
// most addresses. It skips self and the hosts in asked, and returns "" if no host is left.
func (m Map) NextOwner(self string, want netip.Addr, asked map[string]bool) (host string) {
	most := uint64(0)
	for n, b := range m.Blocks {
		end := m.end(n)
		if b.Host == "" || b.Host == self || asked[b.Host] || want.IsValid() && (want.Less(b.From) || end.Less(want)) {
			continue
		}
		if n := Size(m.Of(b.Host)); n > most {
			host, most = b.Host, n
		}
	}
	return host
}

// Size returns the number of addresses in ranges, capped at math.MaxUint64.
func Size(list []netipx.IPRange) (n uint64) {
	for _, r := range list {
		n = max(n, n+size(r)) // max discards a sum that overflows
	}
	return n
}
