package etcdclaims

import (
	"net/netip"
	"strings"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// Keys in the cluster's store, and the prefix on the host's own disk for keys that it still has to
// delete there.
//
//	space/NAME/pools               a table: the pools of a space and their hosts
//	space/NAME/addr/POOL/ADDRESS   a claim: the host or name that has an address
const (
	Keys     = "space/"
	owedKeys = "ipam/release/"
)

func tableKey(k space.Pool) string { return Keys + k.SpaceName() + "/pools" }
func claimKeys(k space.Pool) string {
	return Keys + k.SpaceName() + "/addr/" + k.Prefix.String() + "/"
}
func claimKey(k space.Pool, a netip.Addr) string { return claimKeys(k) + a.String() }

// owedKey is the key that records a pool to leave.
func owedKey(k space.Pool) string { return Keys + k.SpaceName() + "/pool/" + k.Prefix.String() }

// ParseKey parses the key of a table (only the space is set), a pool to leave (no address), or a
// claim.
func ParseKey(key string) (k space.Pool, a netip.Addr, ok bool) {
	rest, ok := strings.CutPrefix(key, Keys)
	name, rest, found := strings.Cut(rest, "/")
	if !ok || !found || space.CheckName(name) != nil {
		return space.Pool{}, a, false
	}
	k.Space = space.Shared(name)
	if rest == "pools" {
		return k, a, true
	}
	kind, pool, _ := strings.Cut(rest, "/")
	var err error
	if kind == "addr" {
		at := strings.LastIndexByte(pool, '/')
		if a, err = netip.ParseAddr(pool[at+1:]); err != nil {
			return k, a, false
		}
		pool = pool[:max(at, 0)]
	}
	k.Prefix, err = netip.ParsePrefix(pool)
	if err != nil || allocator.CheckSubnet(k.Prefix) != nil || a.IsValid() && !k.Prefix.Contains(a) {
		return k, a, false
	}
	return k, a, a.IsValid() && claimKey(k, a) == key || owedKey(k) == key
}

// unprintable reports whether r is anything but printable ASCII.
func unprintable(r rune) bool { return r < ' ' || '~' < r }

// KeyPrefixes returns the prefixes of this package's keys in the host's store.
func KeyPrefixes() []string { return []string{owedKeys} }
