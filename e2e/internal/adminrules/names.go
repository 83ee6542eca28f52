//go:build e2e

package adminrules

import "fmt"

// containerMatches name single containers by their addresses.
var containerMatches = []phrase{
	{"-d", "-d $SERVERS", "$IP daddr { $SERVERS }"},
	{"-d", "-d $SIBLINGS", "$IP daddr { $SIBLINGS }"},
	{"-s", "-s $SERVERS", "$IP saddr { $SERVERS }"},
	{"-s", "-s $SIBLINGS", "$IP saddr { $SIBLINGS }"},
}

// containerAddress returns rules that block one container, or all but one.
func (g generator) containerAddress(place) []string {
	p := g.placeWhere(func(o place) bool { return o.hook == "forward" })
	container := pick(g, containerMatches)
	if g.IntN(2) == 0 {
		return []string{g.rule(p, pick(g, p.blockers()), g.IntN(2), container)}
	}
	all := phrase{container.kind, container.kind + " $NETWORKS", "$IP daddr $NETWORKS"}
	if container.kind == "-s" {
		all.nft = "$IP saddr $NETWORKS"
	}
	exempting := g.rule(p, pick(g, []phrase{accept, back}), 0, container)
	return p.inOrder(exempting, g.rule(p, pick(g, p.blockers()), g.IntN(2), all, newConnection))
}

// bridgeUnderDropPolicy returns a firewall that drops by default, and accepts Docker's bridge by its name or a wildcard.
func (g generator) bridgeUnderDropPolicy(place) []string {
	name := pick(g, []phrase{{"", "$BRIDGE", "$BRIDGE"}, {"", "br-+", "br-*"}, {"", "br+", "br*"}})
	switch g.IntN(4) {
	case 0:
		return append([]string{
			"nft_drop_policy input",
			fmt.Sprintf(`nft_rule filter input 0 "iifname %s accept"`, name.nft),
		}, some(g, []string{`nft_rule filter input 0 "tcp dport 8080-8083 accept"`})...)
	case 1:
		return append([]string{
			"drop_policy INPUT",
			fmt.Sprintf("$IPTABLES -A INPUT -i %s -j ACCEPT", name.iptables),
		}, some(g, []string{"$IPTABLES -A INPUT -p tcp --dport 8080:8083 -j ACCEPT"})...)
	}
	return append([]string{
		"nft_drop_policy forward",
		fmt.Sprintf(`nft_rule filter forward 0 "iifname %s accept"`, name.nft),
	}, some(g, []string{
		fmt.Sprintf(`nft_rule filter forward 0 "oifname %s accept"`, name.nft),
		`nft_rule filter forward 0 "ct status dnat $IP saddr $CLIENT accept"`,
		`nft_rule filter forward 0 "iifname wfb* oifname lan0 accept"`,
	})...)
}
