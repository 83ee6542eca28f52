//go:build e2e

package adminrules

// selectors choose the packets for a routing rule.
var selectors = []string{
	"from all",
	"not fwmark 51820",
	"from $NETWORKS",
	"from $NETWORKS ipproto tcp sport 80",
	"from $NETWORKS ipproto tcp dport 80",
	"from $NETWORKS to $DISTANT",
	"to $DISTANT",
	"iif lan0 to $NETWORKS",
	"iif $BRIDGE",
	"iif lo",
}

// routing returns a routing rule that sends packets into a tunnel or rejects them, mostly with exceptions.
func (g generator) routing(place) []string {
	rule := "$IPROUTE rule add priority 101 " + pick(g, selectors)
	commands := pick(g, [][]string{
		{"add_tunnel", "$IPROUTE route add default dev wg0 table 100", rule + " lookup 100"},
		{"add_tunnel", "$IPROUTE route add default dev wg0 table 100", rule + " lookup 100"}, // This is the most common.
		{"$IPROUTE route add unreachable default table 100", rule + " lookup 100"},
		{rule + " prohibit"},
	})
	const suppressDefault = "$IPROUTE rule add priority 100 lookup main suppress_prefixlength 0"
	return append(commands, pick(g, [][]string{
		{suppressDefault},
		{suppressDefault},
		{"$IPROUTE rule add priority 100 to $NETWORKS lookup main"},
		{"$IPROUTE route add throw $NETWORKS table 100", "$IPROUTE route add throw $LAN table 100"},
		nil,
	})...)
}
