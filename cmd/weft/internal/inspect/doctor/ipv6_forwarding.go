package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
)

// checkIPv6Guard checks that IPv6 forwarding has weft's guard exactly while the sysctls say that it is weft's.
func checkIPv6Guard(f Facts) []health.Finding {
	guard := slices.IndexFunc(f.Plugins, func(p Plugin) bool { return slices.Contains(p.Guard, "ipv6") })
	guarded := guard >= 0
	if guarded && f.Host.Forward6ForAll {
		finding := health.ForwardingGuarded.Of("IPv6", "net.ipv6.conf.all.forwarding is 1, which weft or a router may have set")
		finding.Do += "; on a router, let it forward for everybody: " + f.setCommand(f.Plugins[guard], "FORWARD_GUARD=off")
		return []health.Finding{finding}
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
