//go:build e2e

package e2e

import (
	"slices"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// otherProgramRemedies are about what other programs, or the administrator, have changed on the host.
var otherProgramRemedies = []remedySite{{name: "other programs", start: readmeSite, cases: slices.Concat(hostSettingCases, ownRuleCases)}}

var startsShopInSubnet = shell("network shop --subnet 10.62.0.0/24 --gateway 10.62.0.1; start web --network shop --ip 10.62.0.9")

var hostSettingCases = []remedyCase{
	{
		cause: "no-route", when: "after a ban", question: "web " + privateServer + ":7000",
		setUp: shell("network shop; start web --network shop"),
		fault: shell("ip route add unreachable " + privateServer),
		says:  []string{"the program that added it", "all its containers"}, types: []string{"ip route del unreachable"},
	},
	{
		cause: "no-route", when: "with a blackhole", question: "host " + privateServer + ":7000",
		fault: shell("ip route add blackhole " + privateServer),
		types: []string{"ip route del blackhole"},
	},
	{
		cause: "host-route", when: "after its deletion", question: "web " + lanServer,
		setUp: startsShopInSubnet, fault: shell("ip route del 10.62.0.0/24"),
		types: []string{"ip route add 10.62.0.0/24"},
	},
	{
		cause: "host-route", when: "with an overlap", question: "web " + lanServer,
		setUp: startsShopInSubnet, fault: shell("ip link add lxdbr0 up type bridge; ip addr add 10.62.0.2/25 dev lxdbr0"),
		says: []string{"10.62.0.0/25", "only this address"}, types: []string{"ip route replace 10.62.0.9"},
		first: prints("weft doctor --json", "lxdbr0"), leaves: []string{"subnet-overlaps"},
		undo: shell("ip link del lxdbr0"),
	},
	{
		cause: "host-route", when: "with the container's address", question: "host web:80",
		setUp: shell(lanWithoutAccess + " -o host_access=true" + startOnLAN),
		fault: shell("ip link add shim link lan0 type macvlan mode bridge; ip addr add " + sharedLANFixed + "/32 dev shim"),
		says:  []string{"ends the host's connections"}, types: []string{"ip address del"},
		undo: shell("ip link del shim"),
	},
	{
		cause: "forwarding-off", when: "on one card", question: "web " + lanServer,
		setUp: startsShopInSubnet, fault: shell("sysctl -w net.ipv4.conf.lan0.forwarding=0"),
		says: []string{"whatever arrives on lan0"}, types: []string{"sysctl"},
		undo: shell("sysctl -w net.ipv4.conf.lan0.forwarding=1"),
	},
	{
		cause: "no-answer-elsewhere", when: "with a static neighbor", question: "web " + lanServer,
		setUp: startsShopInSubnet, fault: shell("ip neigh replace " + harness.Client4 + " lladdr 02:00:00:00:00:99 dev lan0 nud permanent"),
		types: []string{"ip neigh del"},
	},
}

// ownRuleCase returns a case in which a firewall rule drops a path. Its remedy must leave another path closed.
func ownRuleCase(when, from, to, closed, rule, command, undo string) remedyCase {
	return remedyCase{
		cause: "filtered", when: when, question: from + " " + to,
		setUp: startsShopInSubnet, fault: shell(rule),
		says: []string{"only this path"}, types: []string{command},
		check: staysClosed(from, closed), undo: shell(undo),
		leaves: []string{"firewall-closes"}, // The other containers stay cut off.
	}
}

const otherLANServer = harness.Client4 + ":7001"

var ownRuleCases = []remedyCase{
	ownRuleCase("by a kill switch", "host", "web:80", "web",
		"iptables -A OUTPUT -o lo -j ACCEPT; iptables -A OUTPUT -o lan0 -j ACCEPT; iptables -P OUTPUT DROP",
		"iptables -I OUTPUT", "iptables -P OUTPUT ACCEPT; iptables -F OUTPUT"),
	ownRuleCase("by a list of private ranges", "web", lanServer, otherLANServer,
		"iptables -t raw -A PREROUTING -s 10.0.0.0/8 -j DROP",
		"iptables -t raw -I PREROUTING", "iptables -t raw -F PREROUTING"),
	ownRuleCase("on the way back", "web", lanServer, otherLANServer,
		"iptables -I DOCKER-USER -i lan0 -j DROP",
		"iptables -I DOCKER-USER", "iptables -F DOCKER-USER"),
	ownRuleCase("by nftables, for a ping", "web", harness.Client4, lanServer,
		"nft 'add table inet own; add chain inet own forward { type filter hook forward priority 0; policy drop; }'",
		"nft insert rule inet own forward", "nft delete table inet own"),
	ownRuleCase("by nftables, in its table filter", "web", lanServer, otherLANServer,
		"nft 'add table inet filter; add chain inet filter forward { type filter hook forward priority 0; policy drop; }'",
		"nft insert rule inet filter forward", "nft delete table inet filter"),
	ownRuleCase("by nftables, before connection tracking", "web", lanServer, otherLANServer,
		"nft 'add table ip own; add chain ip own early { type filter hook prerouting priority -300; }; add rule ip own early ip saddr 10.0.0.0/8 drop'",
		"nft insert rule ip own early", "nft delete table ip own"),
}
