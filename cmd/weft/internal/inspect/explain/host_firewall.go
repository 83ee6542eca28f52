package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

// withHostFirewallRule adds the rule that admits the client to the cause of a drop, if the receiver's network leaves
// that decision to the host's firewall.
func (w *pathCheck) withHostFirewallRule(at Where, drop nettrace.Seen, c cause) cause {
	if at != AtHost || drop.Back || w.Port == 0 {
		return c
	}
	if w.From.Kind != Address || !w.passed(AtHost, false, "forwarding") {
		return c
	}
	target, published := w.publishedTarget()
	if !published {
		target = netip.AddrPortFrom(w.To.Addr, w.Port)
	}
	for _, n := range w.Networks {
		hasTarget := slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(target.Addr()) })
		link := n.Link
		switch {
		case hasTarget && n.Options[record.OptionHostFirewall] == "true":
			c.why += fmt.Sprintf("; network %s has host_firewall=true", hoststatus.Title(n))
		case hasTarget && n.Options["host_access"] == "true" && !published:
			link = record.OwnLink(n.ID)
			c.why += fmt.Sprintf("; the host's firewall decides which other machines reach network %s through this host", hoststatus.Title(n))
		default:
			continue
		}
		if drop.Rule == 0 && c.culprit != "ufw" { // ufw has commands of its own
			c.do = w.forwardAcceptCommand(drop, link, target.Port())
		}
	}
	return c
}

// forwardAcceptCommand returns the command that lets the sender reach a container port behind a bridge, if the policy of
// a chain has dropped its packet.
func (w *pathCheck) forwardAcceptCommand(drop nettrace.Seen, bridge string, port uint16) string {
	family, client := "ip", w.From.Addr
	if client.Is6() {
		family = "ip6"
	}
	if drop.Family == family && drop.Table == "filter" && drop.Chain == "FORWARD" {
		return fmt.Sprintf("%stables -A FORWARD -o %s -s %s -p %s --dport %d -j ACCEPT", family, bridge, client, w.proto(), port)
	}
	return fmt.Sprintf("nft add rule %s %s %s oifname %s %s saddr %s %s dport %d accept",
		drop.Family, drop.Table, drop.Chain, bridge, family, client, w.proto(), port)
}
