package nft

import (
	"strings"

	"github.com/weftnet/weft/internal/iptrule"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// ownLinkPrefix starts the names that weft chooses for its links.
const ownLinkPrefix = "wf"

// innerLink matches the usual names of tunnels, and of other programs' bridges for guests.
var innerLink = lazyregexp.New(`^(virbr|docker|br-[0-9a-f]{12}$|lx[cd]br|incusbr|podman|cni|tailscale|tun|wg|zt)`)

// lastKillSwitch returns the position of the last kill switch that packets can reach among the rules of a FORWARD
// chain, counted from 1, or 0 if there is none.
func lastKillSwitch(rules []string) (position int) {
	for i, line := range rules {
		rule := iptrule.Parse(line)
		if rule.Drops() && rule[0].Flag == "-j" { // It has no condition.
			break
		}
		if isKillSwitch(rule) {
			position = i + 1
		}
	}
	return position
}

// isKillSwitch reports whether a rule looks like one that confines containers to a VPN: it refuses packets for all
// interfaces but one, or for an uplink, or leads to a chain that is named for that purpose. The host's routes cannot
// tell, because a kill switch matters most while the VPN is down.
func isKillSwitch(rule iptrule.Rule) bool {
	in, out := rule.Value("-i"), rule.Value("-o")
	target := strings.ToLower(rule.Target())
	refuses := target == "drop" || target == "reject" // Shorewall and OpenWrt have chains with these names.
	switch {
	case refuses && rule.Option("-o").Negated:
		return !innerLink().MatchString(in) // any other name may be that of a bridge of weft's
	case in != "" && !strings.HasPrefix(in, ownLinkPrefix):
		return false
	case !refuses:
		return strings.Contains(target, "vpn") || strings.Contains(target, "kill")
	}
	toUplink := out != "" && !innerLink().MatchString(out) && !strings.HasPrefix(out, ownLinkPrefix)
	return toUplink && rule.Value("-d") == "" && rule.Value("--dport", "--dports") == ""
}
