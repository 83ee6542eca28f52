package project

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// wantPlannedAfter runs shell commands in a new network namespace, and checks a plan with the rules that they have made.
func wantPlannedAfter(t *testing.T, cases map[string][]string) {
	t.Helper()
	for commands, want := range cases {
		t.Run(commands, func(t *testing.T) {
			netnstest.Enter(t).Exec("sh", "-ec", commands)
			p := livePlan(t, plainProject, nil)
			n := p.networks["shop_default"]
			n.IPAM.Config = append(n.IPAM.Config, compare.Pool{Subnet: "fd00:18::/64"})
			p.networks["shop_default"] = n
			p.rules = hostrules.Read(t.Context(), true)
			wantPlanned(t, p, append(want, "!not read")...)
		})
	}
}

func TestRoutingRulesKeepTheSubnetOrAreNamed(t *testing.T) {
	wantPlannedAfter(t, map[string][]string{
		"ip rule add from 10.0.0.0/8 lookup 100":        {"!rule", "!subnet:"},
		"ip rule add from 172.18.0.0/16 lookup 100":     {"subnet: 172.18.0.0/16", "!stops"},
		"ip rule add to 172.18.0.0/16 prohibit":         {"subnet: 172.18.0.0/16", "!stops"},
		"ip -6 rule add from fd00:18::/64 lookup 100":   {"subnet: fd00:18::/64", "!stops"},
		"ip rule add from 172.18.0.2 lookup 100 pref 7": {"Opens:", "because the rule `ip -4 rule add priority 7 from 172.18.0.2 lookup 100`"},
		"ip rule add from 172.18.0.2 lookup main":       {"Closes:", "!Opens"},
		"ip rule add not from 172.18.0.2 lookup main":   {"Opens:"},
		"ip -6 rule add iif br-0123456789ab lookup 100": {"bridge.name: br-0123456789ab", "!stops"},
		"ip rule add to 172.18.0.2 protocol kernel":     {"!rule"},
	})
}

func TestIPSetsKeepTheSubnetOrAreNamed(t *testing.T) {
	netnstest.Program(t, "ipset")
	const drop = "; iptables-nft -N DOCKER-USER; iptables-nft -A FORWARD -j DOCKER-USER" +
		"; iptables-nft -A DOCKER-USER -m set --match-set s src,src -j DROP"
	wantPlannedAfter(t, map[string][]string{
		"ipset create s hash:net; ipset add s 172.18.0.0/16":             {"!rule", "!subnet:"},
		"ipset create s hash:net; ipset add s 172.18.0.0/16" + drop:      {"subnet: 172.18.0.0/16", "!stops"},
		"ipset create s hash:ip,port; ipset add s 172.18.0.2,80" + drop:  {"Opens:", "--match-set s"},
		"ipset create s hash:net; ipset add s 172.18.0.2 nomatch" + drop: {"Closes:", "!Opens"},

		"ipset create s hash:net,iface; ipset add s 0.0.0.0/0,br-0123456789ab" + drop:                   {"bridge.name: br-0123456789ab", "!stops"},
		"ipset create a hash:ip; ipset add a 172.18.0.2; ipset create s list:set; ipset add s a" + drop: {"Opens:"},
	})
}

func TestPrintedCommandsMakeRulesMatchWeftsBridges(t *testing.T) {
	ns := netnstest.Enter(t)
	ns.Exec("sh", "-ec", `iptables-nft -A FORWARD -o wfb+ -p udp -j DROP
		iptables-nft -N MINE
		iptables-nft -A MINE -i br-+ -o br-+ -m comment --comment 'it has $(false) "inside"' -j ACCEPT
		iptables-nft -A MINE -p tcp -j DROP
		iptables-nft -A MINE -i br-+ -j ACCEPT
		nft 'table inet mine { chain c { iifname "br-*" counter accept; oifname != { "br-*", "lo" } drop; tcp dport 1 drop; }; }'`)
	plan := func(want ...string) *Plan {
		p := livePlan(t, plainProject, nil)
		p.rules = hostrules.Read(t.Context(), true)
		wantPlanned(t, p, append(want, "!bridge.name")...)
		return p
	}
	for _, note := range plan("would escape the rule").notes {
		if _, command, found := strings.Cut(note, "type as root:"); found {
			ns.Exec("sh", "-ec", command)
		}
	}
	plan("!stops matching", "!would escape")
	got := ns.Exec("sh", "-ec", `iptables-nft -S MINE | cut -d' ' -f3,4; nft list chain inet mine c | grep -o -e 'iifname "[^"]*"' -e dport`)
	const want = `-i br-+ -i wfb+ -p tcp -i br-+ -i wfb+ iifname "br-*" iifname "wfb*" dport`
	if got := strings.Join(strings.Fields(got), " "); got != want {
		t.Errorf("the rules have the order %s, want %s", got, want)
	}
}
