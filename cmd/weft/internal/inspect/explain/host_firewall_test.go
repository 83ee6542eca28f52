package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/status"
)

func TestDropByHostFirewallNamesOptionAndRule(t *testing.T) {
	for want, drop := range map[string]nettrace.Seen{
		"iptables -A FORWARD -o wfb1 -s 192.0.2.9 -d 10.1.0.2 -p tcp --dport 80 -j ACCEPT":                    {Family: "ip", Table: "filter", Chain: "FORWARD"},
		"nft add rule inet own forward oifname wfb1 ip saddr 192.0.2.9 ip daddr 10.1.0.2 tcp dport 80 accept": {Family: "inet", Table: "own", Chain: "forward"},
		"nft -a list chain inet own bans": {Family: "inet", Table: "own", Chain: "bans", Rule: 1},
	} {
		w := &pathCheck{Facts: &Facts{
			From: Side{Kind: Address, Addr: netip.MustParseAddr("192.0.2.9")},
			To:   Side{Kind: ThisHost, Addr: netip.MustParseAddr("192.0.2.1")},
			Port: 8080,
			Seen: map[Where][]nettrace.Seen{AtHost: {{Family: "inet", Hook: "forwarding"}}},
			Networks: []status.Network{{
				Link:    "wfb1",
				Options: map[string]string{"host_firewall": "true"},
				Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}},
				Ports:   []status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.MustParseAddrPort("10.1.0.2:80")}},
			}},
		}}
		w.explainDrop(AtHost, drop)
		if !strings.HasPrefix(w.stop.do, want) || !strings.Contains(w.stop.why, "host_firewall=true") {
			t.Errorf("%+v, want %s", *w.stop, want)
		}
	}
}
