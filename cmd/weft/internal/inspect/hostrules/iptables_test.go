package hostrules

import "testing"

// Docker 20.10 with ip6tables writes these rules for a network without IPv6 whose bridge the user has named.
func TestIsolationOfNamedBridgeInIp6tablesIsDockers(t *testing.T) {
	ipv4 := IptablesListing{Program: "iptables", Text: "*filter\n-A FORWARD -o shop0 -j DOCKER\n"}
	ipv6 := IptablesListing{Program: "ip6tables", Text: `*filter
-A DOCKER-ISOLATION-STAGE-1 -i shop0 ! -o shop0 -j DOCKER-ISOLATION-STAGE-2
-A DOCKER-ISOLATION-STAGE-2 -o shop0 -j DROP
-A DOCKER-ISOLATION-STAGE-2 -o eth0 -j DROP
`}
	if rules := ParseIptables(ipv6, ipv4); len(rules) != 1 {
		t.Errorf("got %v, want only the administrator's rule for eth0", rules)
	}
}

// Docker writes these rules since 29.9, for a network with enable_icc=false.
func TestPublishedPortBetweenIsolatedContainersIsDockers(t *testing.T) {
	listing := IptablesListing{Program: "ip6tables", Text: `*filter
-A DOCKER -d fd00::2/128 -i docker0 -o docker0 -p tcp -m tcp --dport 443 -m conntrack ! --ctorigdst fd00::2 -j ACCEPT
-A DOCKER -i docker0 -o docker0 -p ipv6-icmp -m icmp6 --icmpv6-type 135 -j ACCEPT
-A DOCKER -i docker0 -o docker0 -p ipv6-icmp -m icmp6 --icmpv6-type 136 -j ACCEPT
-A DOCKER -i eth0 -o docker0 -p ipv6-icmp -m icmp6 --icmpv6-type 136 -j ACCEPT
`}
	if rules := ParseIptables(listing); len(rules) != 1 {
		t.Errorf("got %v, want only the administrator's rule for eth0", rules)
	}
}
