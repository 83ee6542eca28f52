package egress

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/allowlist"
)

// reachable reports whether an allowed name may resolve to an address. The name's owner chooses its addresses, so a
// private or local address must be in a listed subnet, and an address of this host must be listed individually. Such
// entries have no group.
func (n *network) reachable(ctx context.Context, a netip.Addr) bool {
	if a.Is4In6() {
		return false
	}
	alone := func(a netip.Addr) bool {
		return slices.Contains(n.allowed, allowlist.Entry{Net: netip.PrefixFrom(a, a.BitLen())})
	}
	behind := policy.Behind(a)
	near, own, err := n.Local(ctx, behind)
	switch {
	case err != nil || behind.IsLoopback() || behind.IsUnspecified():
		return false
	case own:
		return alone(a) || alone(behind)
	}
	return !policy.Private(a) && !near || listed(n.allowed, a, 0)
}

// listed reports whether an address is listed with that port; 0 means without a port. A NAT64 address may be listed
// in its IPv4 or IPv6 form.
func listed(list allowlist.List, a netip.Addr, port uint16) bool {
	return list.Addr(a, port) || list.Addr(policy.Behind(a), port)
}

// nameOf returns a cached name of the address, and whether a client's list allows that name on the port. If it allows
// several, nameOf returns "" and true.
func (n *network) nameOf(list allowlist.List, to netip.AddrPort) (name string, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other, a := range n.names {
		if until, known := a.known[to.Addr()]; !known || time.Now().After(until) || !list.Knows(other) {
			continue
		}
		switch allowed := list.Name(other, to.Port()); {
		case allowed && ok:
			return "", true
		case allowed || !ok:
			name, ok = other, allowed
		}
	}
	return name, ok
}
