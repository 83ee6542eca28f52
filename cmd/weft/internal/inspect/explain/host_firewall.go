package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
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
		var do string
		switch {
		case hasTarget && n.Options[record.OptionHostFirewall] == "true":
			c.why += fmt.Sprintf("; network %s has host_firewall=true", hoststatus.Title(n))
			do = fmt.Sprintf("%s; or, for port %d of all containers of the network, whatever their addresses: %s",
				w.forwardAcceptCommand(drop, n.Link, target.Addr(), target.Port()), target.Port(),
				w.forwardAcceptCommand(drop, n.Link, netip.Addr{}, target.Port()))
		case hasTarget && n.Options["host_access"] == "true" && !published:
			c.why += fmt.Sprintf("; the host's firewall decides which other machines reach network %s through this host", hoststatus.Title(n))
			do = w.forwardAcceptCommand(drop, record.OwnLink(n.ID), target.Addr(), target.Port())
		default:
			continue
		}
		if drop.Rule == 0 && c.culprit != "ufw" { // ufw has commands of its own
			c.do = do
		}
	}
	return c
}

// forwardAcceptCommand returns the command that lets the sender reach a container port behind a bridge, if the policy of
// a chain has dropped its packet. If only is valid, the rule is limited to that container.
func (w *pathCheck) forwardAcceptCommand(drop nettrace.Seen, bridge string, only netip.Addr, port uint16) string {
	family, client := "ip", w.From.Addr
	if client.Is6() {
		family = "ip6"
	}
	iptablesMatch := fmt.Sprintf("-s %s", client)
	nftMatch := fmt.Sprintf("%s saddr %s", family, client)
	if only.IsValid() {
		iptablesMatch += fmt.Sprintf(" -d %s", only)
		nftMatch += fmt.Sprintf(" %s daddr %s", family, only)
	}
	if drop.Family == family && drop.Table == "filter" && drop.Chain == "FORWARD" {
		return fmt.Sprintf("%stables -A FORWARD -o %s %s -p %s --dport %d -j ACCEPT", family, bridge, iptablesMatch, w.proto(), port)
	}
	return fmt.Sprintf("nft add rule %s %s %s oifname %s %s %s dport %d accept",
		drop.Family, drop.Table, drop.Chain, bridge, nftMatch, w.proto(), port)
}

// hostAccessLink returns the host's link to the receiver, if that is a LAN container with host access.
func (w *pathCheck) hostAccessLink() (string, bool) {
	e, _ := w.To.endpoint()
	n, _ := w.network(e.Network)
	if n.Options["host_access"] != "true" {
		return "", false
	}
	return record.OwnLink(n.ID), true
}

// guardRemedy returns the remedy for a drop by weft's forwarding guard.
func (w *pathCheck) guardRemedy() string {
	link, ok := w.hostAccessLink()
	if !ok || !w.To.Addr.Is6() {
		return "to make this host a router between all its networks, for every machine that its firewall admits, type weft set FORWARD_GUARD=off"
	}
	rule := fmt.Sprintf("ip6tables -A FORWARD -o %s -s %s -d %s", link, w.From.Addr, w.To.Addr)
	if w.Port != 0 {
		rule += fmt.Sprintf(" -p %s --dport %d", w.proto(), w.Port)
	}
	return "make this host a router for this path (docs/firewall.md#vpn-clients-and-lan-containers): " +
		"ip6tables -P FORWARD DROP; " + rule + " -j ACCEPT; sysctl -w net.ipv6.conf.all.forwarding=1"
}
