package explain

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

func TestHostFirewallDropGetsItsCommand(t *testing.T) {
	for want, s := range map[string]nettrace.Seen{
		"ufw allow in on wfb1 to any port 80 proto tcp": {Chain: "ufw-reject-input", Rule: 1, UFW: true},
		"ufw route allow from 10.1.0.2 to any port 80":  {Chain: "FORWARD", UFW: true},
		"ufw status verbose":                            {Chain: "ufw-user-input", Rule: 1, UFW: true},
		"iptables -vnL INPUT":                           {Family: "ip", Table: "filter", Chain: "INPUT", Rule: 7, UFW: true},
		"weft install":                                  {Table: "firewalld", Chain: "filter_INPUT", Rule: 5},
		"ufw's: ufw allow in on wfb1 from 10.1.0.2 to":  {Family: "inet", Hook: "receiving"},
	} {
		f := facts()
		f.Host.Links[0].Name = "wfb1"
		s.In, s.Dropped = 5, s.Hook == ""
		f.Port, f.Outcome, f.Seen = 80, nettrace.Silent, map[Where][]nettrace.Seen{AtHost: {s}}
		if a := Explain(f); !strings.Contains(a.Do, want) {
			t.Errorf("%s; %s: want %q", a.Why, a.Do, want)
		}
	}
}

func TestHostAccessLinkIsNotSentToTrustedZone(t *testing.T) {
	f := facts()
	f.Host.Links[0].Name = "wfs1"
	drop := nettrace.Seen{Table: "firewalld", Chain: "filter_INPUT", Rule: 5}
	drop.In, drop.Dropped = 5, true
	f.Port, f.Outcome, f.Seen = 80, nettrace.Silent, map[Where][]nettrace.Seen{AtHost: {drop}}
	if a := Explain(f); a.Do == "" || strings.Contains(a.Do, "trusted") || strings.Contains(a.Do, "weft install") {
		t.Errorf("%s; %s: want a remedy that does not trust the LAN", a.Why, a.Do)
	}
}
