package space

import (
	"fmt"
	"math/big"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// The two address spaces that the engine knows. It keeps the names in its own store.
const (
	Local  = "weft-local"
	Global = "weft-global"
)

// These prefixes start the names of all other address spaces. The name of the space, link or server follows.
const (
	shared  = "space="
	divided = "blocks="
	leased  = "dhcp="
	served  = "server="
)

// Shared returns the space that the hosts of a cluster share under a name.
func Shared(name string) string { return shared + name }

// Divided returns the space that hosts without a common store divide under a name.
func Divided(name string) string { return divided + name }

// Leased returns the nth space of a link on which a DHCP server leases addresses. Each network has its
// own.
func Leased(link string, n int) string {
	if n > 1 {
		return fmt.Sprint(leased, link, ":", n)
	}
	return leased + link
}

// Served returns the space of the address server with a host name, or with a socket of that name.
func Served(name string) string { return served + name }

// Pool is a subnet of a space.
type Pool struct {
	Space  string
	Prefix netip.Prefix
}

func (k Pool) String() string { return k.Space + "," + k.Prefix.String() }

// Global reports whether the leader of a swarm assigns the addresses, for all hosts.
func (k Pool) Global() bool { return k.Space == Global }

// Local reports whether this host alone assigns the addresses.
func (k Pool) Local() bool { return k.Space == Local || strings.HasPrefix(k.Space, tenantLocal) }

// Shared reports whether the hosts of a cluster share the pool through their common store.
func (k Pool) Shared() bool { return strings.HasPrefix(k.Space, shared) }

// Divided reports whether each host of a cluster owns blocks of the pool.
func (k Pool) Divided() bool { return strings.HasPrefix(k.Space, divided) }

// Served reports whether an address server grants the addresses.
func (k Pool) Served() bool { return strings.HasPrefix(k.Space, served) }

// SpaceName returns the NAME of the option space=NAME.
func (k Pool) SpaceName() string {
	return strings.TrimPrefix(strings.TrimPrefix(k.Space, shared), divided)
}

// DHCP returns the link on which the addresses are leased, or "" for other pools.
func (k Pool) DHCP() string {
	link, ok := strings.CutPrefix(k.Space, leased)
	if !ok {
		return ""
	}
	link, _, _ = strings.Cut(link, ":")
	return link
}

// Usable returns the first and last address that may be used.
func (k Pool) Usable() (first, last netip.Addr) { return allocator.Usable(k.Prefix) }

// Size returns the number of usable addresses. An IPv6 pool may have more than a machine word can
// count.
func (k Pool) Size() *big.Int { return count(k.Usable()) }

// With returns an address with the pool's prefix length.
func (k Pool) With(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, k.Prefix.Bits()) }

func count(first, last netip.Addr) *big.Int {
	n := new(big.Int).SetBytes(last.AsSlice())
	n.Sub(n, new(big.Int).SetBytes(first.AsSlice()))
	return n.Add(n, big.NewInt(1))
}

// CheckDefault returns an error if the engine does not know a space.
func CheckDefault(space string) error {
	if space != Local && space != Global {
		return fmt.Errorf("address space %q: unknown; use %s or %s", space, Local, Global)
	}
	return nil
}

// CheckName returns an error if name cannot be part of keys and pool IDs.
func CheckName(name string) error {
	bad := func(r rune) bool {
		return (r < 'a' || 'z' < r) && (r < 'A' || 'Z' < r) && (r < '0' || '9' < r) && r != '-' && r != '_' && r != '.'
	}
	if name == "" || len(name) > 63 || strings.ContainsFunc(name, bad) {
		return fmt.Errorf("not the name of a space; use 1 to 63 letters, digits, dots, dashes and underscores")
	}
	return nil
}

// CheckLink returns an error if name cannot be the name of a link (as the kernel's dev_valid_name)
// or part of a pool ID.
func CheckLink(name string) error {
	if name == "" || len(name) > 15 || name == "." || name == ".." || strings.ContainsAny(name, "/:, \t\n") {
		return fmt.Errorf("%q: not the name of an interface; choose one that ip link shows", name[:min(len(name), 32)])
	}
	return nil
}
