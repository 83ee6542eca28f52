package rulediff

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAdmitPrintsTheRulesThatVPNClientsNeedForLANContainers(t *testing.T) {
	const forAll = "iptables -A FORWARD -i wg0 -o wfs+ -j ACCEPT"
	client := LANClient{Link: "wg0", Subnet: netip.MustParsePrefix("10.8.0.1/24"), Container: netip.MustParseAddr("10.99.0.20"), Parent: "eth0"}
	for name, c := range map[string]struct {
		rules, want string
		toLAN       bool
	}{
		"no rule":              {want: forAll},
		"another VPN's rule":   {rules: "-A FORWARD -i wg1 -o eth0 -j ACCEPT", want: forAll},
		"only replies":         {rules: "-A FORWARD -o eth0 -m conntrack --ctstate ESTABLISHED -j ACCEPT", want: forAll},
		"by interface":         {rules: "-A FORWARD -i wg0 -j ACCEPT"},
		"by subnets":           {rules: "-A FORWARD -s 10.8.0.0/24 -d 10.99.0.0/24 -j ACCEPT"},
		"dropped by a rule":    {rules: "-A FORWARD -i wg0 -o eth0 -j ACCEPT\n-A FORWARD -j REJECT"},
		"to the card":          {rules: "-A FORWARD -i wg0 -o eth0 -j ACCEPT", want: forAll, toLAN: true},
		"to the card, and wfs": {rules: "-A FORWARD -i wg0 -o eth0 -j ACCEPT\n-A FORWARD -i wg0 -o wfs+ -j ACCEPT"},
		"one client and port, in a chain": {
			rules: "-A FORWARD -j mine\n-A mine -s 10.8.0.7/32 -o eth0 -p tcp -m tcp --dport 443 -j ACCEPT",
			want:  "iptables -A mine -s 10.8.0.7/32 -o wfs+ -p tcp -m tcp --dport 443 -j ACCEPT", toLAN: true,
		},
		"a jump that names the card": {
			rules: "-A FORWARD -i wg0 -o eth0 -j mine\n-A mine -j ACCEPT",
			want:  "iptables -A FORWARD -i wg0 -o wfs+ -j mine", toLAN: true,
		},
		"a chain that ends with RETURN": {
			rules: "-A DOCKER-USER -i wg0 -o eth0 -j ACCEPT\n-A DOCKER-USER -j RETURN",
			want:  "iptables -I DOCKER-USER 2 -i wg0 -o wfs+ -j ACCEPT", toLAN: true,
		},
	} {
		got := host{"last": c.rules}.firewall(docker29).Admit(client)
		if commands := strings.Join(got.Commands, "\n"); commands != c.want || got.ToLAN != c.toLAN {
			t.Errorf("%s: got %q, ToLAN %v; want %q, ToLAN %v", name, commands, got.ToLAN, c.want, c.toLAN)
		}
	}
}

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
