package hoststatus

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// savedPortsLines returns a status line for each container that has saved ports of `weft publish` from a removed
// network.
func (d Host) savedPortsLines() (lines [][]string) {
	for _, k := range d.RemovedNetworkPorts {
		if f, ok := d.policyLost(k); ok {
			remedy := fmt.Sprintf("`weft doctor` prints the command that sets it again; `weft publish %s %s` opens them without it",
				k.Container, strings.Join(k.Ports, " "))
			lines = append(lines, []string{warning(f.Subject, f.Title+": "+f.Detail, remedy)})
			continue
		}
		subnets := list(each(k.Subnets, netip.Prefix.String))
		line := fmt.Sprintf("removed network %s: remembers %s for %s until %s",
			subnets, strings.Join(k.Ports, ", "), k.Container, k.Expires.UTC().Format(time.DateOnly))
		if k.LostPolicy != "" {
			line += "; closed until its policy of `weft policy set` is back, or you repeat `weft publish`"
		}
		lines = append(lines, []string{line})
	}
	return lines
}

// policyLost returns the finding for saved ports that stay closed because the recreated network lacks the policy
// of the removed one.
func (d Host) policyLost(k status.RemovedNetworkPorts) (f health.Finding, ok bool) {
	at := slices.IndexFunc(d.Networks, func(n status.Network) bool { return n.ID == k.Network })
	if k.LostPolicy == "" || at < 0 {
		return f, false
	}
	n := d.Networks[at]
	f = policyLostOn(n, k.LostPolicy, k.LostPolicyOf)
	f.Follows += fmt.Sprintf("; `weft publish %s %s` opens them without the policy", k.Container, strings.Join(k.Ports, " "))
	f.Detail = fmt.Sprintf("%s of %s stays closed", strings.Join(k.Ports, " "), k.Container)
	return f.Doing("%s && docker restart CONTAINER", f.Do).ForContainer(k.Container), true
}

// networkPolicyLost returns the finding for a recreated network that lacks the policy of the removed one, unless a
// finding about closed ports already reports that.
func (d Host) networkPolicyLost(n status.Network) (f health.Finding, ok bool) {
	said := slices.ContainsFunc(d.RemovedNetworkPorts, func(k status.RemovedNetworkPorts) bool { return k.Network == n.ID && k.LostPolicy != "" })
	if n.LostPolicy == "" || said {
		return f, false
	}
	f = policyLostOn(n, n.LostPolicy, n.LostPolicyOf)
	if n.LostPolicyOf != "" && terminal.IsShellSafe(n.LostPolicyOf) {
		f.Follows += fmt.Sprintf("; if you no longer want the policy, run `weft policy forget %s` instead", n.LostPolicyOf)
	}
	return f, true
}

// policyLostOn returns a finding with the command and the Compose lines that give a network a lost policy. owner is
// the name of the network that had the policy. Unless n has that name, it may belong to another project, which the
// policy would close. The user then has to name the network.
func policyLostOn(n status.Network, text, owner string) health.Finding {
	f := health.PolicyLost.Of("network "+Title(n), "").About(n.ID)
	if owner == "" || owner != n.Name {
		const caution = "only the subnet matches, and another project may have taken it; name the network that had this policy"
		return f.Doing("%s: %s", caution, remedy.SetPolicy("NETWORK", text))
	}
	if rules, err := policy.Parse(text); err == nil {
		f.Compose = compose.PolicyOptions(rules)
	}
	return f.Doing("%s", remedy.SetPolicy(Title(n), text))
}
