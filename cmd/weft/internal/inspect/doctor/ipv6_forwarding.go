package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
)

// checkIPv6Guard checks that IPv6 forwarding has weft's guard exactly while the sysctls say that it is weft's.
func checkIPv6Guard(f Facts) []health.Finding {
	guarded := slices.ContainsFunc(f.Plugins, func(p Plugin) bool { return slices.Contains(p.Guard, "ipv6") })
	if guarded && f.Host.Forward6ForAll {
		return []health.Finding{health.ForwardingGuarded.Of("IPv6", "net.ipv6.conf.all.forwarding is 1, which weft or a router may have set")}
	}
	// A stopped plugin reports no guard, but leaves it in its table.
	hasFirewall := slices.ContainsFunc(f.Host.Tables, func(table string) bool {
		return strings.HasPrefix(table, "inet ") && !strings.HasSuffix(table, ".records")
	})
	if f.Host.Forward6ByWeft && !guarded && !hasFirewall && len(f.Unread) == 0 {
		return []health.Finding{health.ForwardingLeftOn.Of("IPv6", "net.ipv6.conf.all.forwarding is 2, and weft's firewall rules are gone")}
	}
	return nil
}
