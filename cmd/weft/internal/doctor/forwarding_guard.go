package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// checkForwardingGuard checks that forwarding has weft's guard exactly while the sysctls say that it is weft's.
func checkForwardingGuard(f Facts) (list []health.Finding) {
	// A stopped plugin reports no guard, but leaves it in its table.
	hasFirewall := slices.ContainsFunc(f.Host.Tables, func(table string) bool {
		return strings.HasPrefix(table, "inet ") && !strings.HasSuffix(table, ".records")
	})
	for _, family := range sysctl.Families {
		subject, name := string(family), family.ForwardingName()
		guarded := slices.ContainsFunc(f.Plugins, func(p Plugin) bool { return slices.Contains(p.Guard, strings.ToLower(subject)) })
		if guarded && slices.Contains(f.Host.ForwardForAll, family) {
			finding := health.ForwardingGuarded.Of(subject, "%s is 1, which weft or a router may have set", name)
			list = append(list, finding.Doing("unless the host is a router, reboot, or type sysctl -w %s=0, "+
				"which interrupts the containers' %s for up to 30 seconds; to let a router forward for everybody, type weft set FORWARD_GUARD=off",
				name, family))
		}
		if slices.Contains(f.Host.ForwardByWeft, family) && !guarded && !hasFirewall && len(f.Unread) == 0 {
			finding := health.ForwardingLeftOn.Of(subject, "%s is 2, and weft's firewall rules are gone", name)
			list = append(list, finding.Doing("start the plugin; or, if no container needs %s, type sysctl -w %s=0", family, name))
		}
	}
	return list
}
