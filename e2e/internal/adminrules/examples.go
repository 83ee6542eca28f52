//go:build e2e

package adminrules

// Examples are sets as people have written them, with at least one for each reason why a rule can work differently. With
// each, some path must differ.
var Examples = []Set{
	{Name: "only one client, in the chain DOCKER", Commands: []string{"$IPTABLES -I DOCKER -i lan0 ! -s $CLIENT -j DROP"}},
	{Name: "a port closed by a mark", Commands: []string{
		"$IPTABLES -t mangle -A PREROUTING -i lan0 -p tcp --dport 8080:8081 -j MARK --set-mark 1",
		"$IPTABLES -I DOCKER-USER -m mark --mark 1 -j DROP",
	}},
	{Name: "a source address for a mail server", Commands: []string{"$IPTABLES -t nat -I POSTROUTING -s $NETWORKS -o lan0 -j SNAT --to-source $SECOND"}},
	{Name: "no NAT towards a site", Commands: []string{
		"$IPTABLES -t nat -I POSTROUTING -d $CLIENT -j ACCEPT",
		"$IPTABLES -t raw -I PREROUTING -s $CLIENT -j ACCEPT",
	}},
	{Name: "no NAT towards a site, and a source address for the rest", IPv6: true, Commands: []string{
		"$IPTABLES -t nat -I POSTROUTING -s $NETWORKS -o lan0 -j SNAT --to-source $SECOND",
		"$IPTABLES -t nat -I POSTROUTING -d $CLIENT -j RETURN",
		"$IPTABLES -t raw -I PREROUTING -s $CLIENT -j ACCEPT",
	}},
	{Name: "an exception above a REJECT, in the chain DOCKER", IPv6: true, Commands: []string{
		`$IPTABLES -I DOCKER -i lan0 -m comment --comment 'not $(exit 1) "them"' -j REJECT`,
		"$IPTABLES -I DOCKER -s $CLIENT -j ACCEPT",
	}},
	{Name: "DOCKER-USER returns early for the stranger", Commands: []string{
		"$IPTABLES -I DOCKER -i lan0 -j DROP",
		"$IPTABLES -I DOCKER-USER ! -s $CLIENT -j RETURN",
	}},
	{Name: "DOCKER-USER trusts the client", Commands: []string{
		"$IPTABLES -I DOCKER -i lan0 -j DROP",
		"$IPTABLES -I DOCKER-USER -s $CLIENT -j ACCEPT",
	}},
	{Name: "a comment of two lines", Commands: []string{"$IPTABLES -I DOCKER -i lan0 -m comment --comment 'one\ntwo' -j DROP"}},
	{Name: "a mark from a map, in a range of marks", Commands: []string{
		`nft_rule filter prerouting -150 "meta mark set tcp dport map { 8080 : 15, 8081 : 15 }"`,
		`nft_rule filter forward 10 "meta mark > 10 meta mark < 20 drop"`,
	}},
	{Name: "a kill switch by mark", Commands: []string{
		`nft_rule filter prerouting -150 "$IP saddr $NETWORKS meta mark set 1"`,
		`nft_rule filter forward 0 "meta mark 1 oifname lan0 ct state new drop"`,
	}},
	{Name: "a route by a saved mark", Commands: []string{
		"$IPTABLES -t mangle -A PREROUTING -j CONNMARK --restore-mark",
		"$IPTABLES -t mangle -A PREROUTING -s $NETWORKS -m conntrack --ctstate NEW -j MARK --set-mark 1",
		"$IPTABLES -t mangle -A POSTROUTING -j CONNMARK --save-mark",
		"$IPROUTE route add $LAN dev lan0 table 100",
		"$IPROUTE rule add priority 100 from $NETWORKS fwmark 1 lookup 100",
		"$IPROUTE rule add priority 101 from $NETWORKS to $CLIENT ipproto tcp dport 80 prohibit",
	}},
	{Name: "a mark that is set in DOCKER-USER", Commands: []string{`$IPTABLES -I DOCKER-USER -i lan0 -m comment --comment 'a "b" $(exit 1)' -j MARK --set-mark 1`}},
	{Name: "a decoy for strangers", Commands: []string{"$IPTABLES -t nat -I PREROUTING ! -s $CLIENT -p tcp --dport 8080:8081 -j REDIRECT --to-ports 9"}},
	{Name: "a published port that is left to INPUT", Commands: []string{
		"$IPTABLES -t nat -I PREROUTING -i lan0 -j RETURN",
		"$IPTABLES -A INPUT -p tcp ! -s $CLIENT -j DROP",
	}},
	{Name: "a port forwarded by hand for one client", Commands: []string{
		"$IPTABLES -t nat -A PREROUTING -d $HOST -p tcp --dport 9080 -j DNAT --to-destination $DOCKERS_SERVER:81",
		"$IPTABLES -t nat -A PREROUTING -d $SECOND -p tcp --dport 9080 -j DNAT --to-destination $WEFTS_SERVER:81",
		"$IPTABLES -A DOCKER-USER -s $CLIENT -j ACCEPT",
	}},
}
