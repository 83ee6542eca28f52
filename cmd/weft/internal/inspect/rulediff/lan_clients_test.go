package rulediff

import (
	"net/netip"
	"strings"
	"testing"
)

func TestBypassedDropFindsRulesThatNameOnlyTheParent(t *testing.T) {
	const admitted = "\n-A FORWARD -i wg0 -j ACCEPT"
	client := LANClient{Link: "wg0", Subnet: netip.MustParsePrefix("10.8.0.1/24"), Container: netip.MustParseAddr("10.99.0.20"), Parent: "eth0"}
	for rules, bypassed := range map[string]bool{
		"-A FORWARD -d 10.99.0.0/24 -i wg0 -o eth0 -j DROP" + admitted:                    true,
		"-A FORWARD -d 10.99.0.0/24 -i wg0 -j DROP" + admitted:                            false,
		"-A FORWARD -i wg0 -o eth0 -j DROP":                                               false,
		"-A FORWARD -i wg0 -o wfs+ -j ACCEPT":                                             false,
		"-A FORWARD -i wg0 -o wfs+ -j ACCEPT\n-A FORWARD -j REJECT":                       false,
		"-A FORWARD -i wg0 -o eth0 -j DROP\n-A FORWARD -i wg0 -o wfs+ -j DROP" + admitted: false,
	} {
		rule, command := host{"last": rules}.firewall(docker29).BypassedDrop(client)
		if (rule != "") != bypassed {
			t.Errorf("%q: got the rule %q", rules, rule)
		}
		if !bypassed {
			continue
		}
		added := strings.Replace(command, "iptables -t mangle -I", "-A", 1)
		if rule, _ := (host{"last": rules, "mangle": added}).firewall(docker29).BypassedDrop(client); rule != "" {
			t.Errorf("%q: after %s, %s is still bypassed", rules, command, rule)
		}
	}
}
