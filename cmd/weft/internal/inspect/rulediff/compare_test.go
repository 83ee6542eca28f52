package rulediff

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/plugin"
)

// These tests have the forms of rules that the generated ones in e2e lack, and the words of the messages.

// docker29 and docker20 are the output of iptables-save on a host that has only docker0. A test puts its rules in the
// place of a comment.
const (
	docker29 = `*mangle
:PREROUTING ACCEPT [0:0]
:FORWARD ACCEPT [0:0]
#mangle
*filter
:INPUT ACCEPT [0:0]
:FORWARD DROP [0:0]
:DOCKER - [0:0]
:DOCKER-BRIDGE - [0:0]
:DOCKER-CT - [0:0]
:DOCKER-FORWARD - [0:0]
:DOCKER-USER - [0:0]
:mine - [0:0]
#first
-A FORWARD -j DOCKER-USER
-A FORWARD -j DOCKER-FORWARD
-A DOCKER ! -i docker0 -o docker0 -j DROP
-A DOCKER-BRIDGE -o docker0 -j DOCKER
-A DOCKER-CT -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A DOCKER-FORWARD -j DOCKER-CT
-A DOCKER-FORWARD -j DOCKER-BRIDGE
-A DOCKER-FORWARD -i docker0 -j ACCEPT
#last
` + dockersNAT

	docker20 = `*filter
:INPUT ACCEPT [0:0]
:FORWARD DROP [0:0]
:DOCKER - [0:0]
:DOCKER-USER - [0:0]
:mine - [0:0]
#first
-A FORWARD -j DOCKER-USER
-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -i docker0 ! -o docker0 -j ACCEPT
-A FORWARD -i docker0 -o docker0 -j ACCEPT
-A DOCKER-USER -j RETURN
#last
` + dockersNAT + "-A DOCKER -i docker0 -j RETURN\n"

	dockersNAT = `*nat
:PREROUTING ACCEPT [0:0]
:POSTROUTING ACCEPT [0:0]
:DOCKER - [0:0]
:mine - [0:0]
#nat
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
#late
`

	links = `1: lo    inet 127.0.0.1/8 scope host lo
2: eth0    inet 10.99.0.1/24 scope global eth0
2: eth0    inet 10.99.0.77/24 scope global secondary eth0
3: docker0    inet 172.17.0.1/16 scope global docker0
`
)

// host has rules by the comments that they replace. The key nft has the content of the table inet mine.
type host map[string]string

func (h host) firewall(saved string) *Firewall { return Parse(h.listings(saved)) }

func (h host) listings(saved string) hostrules.Listings {
	for place, rules := range h {
		saved = strings.Replace(saved, "#"+place, rules, 1)
	}
	return hostrules.Listings{
		Iptables: []hostrules.IptablesListing{{Program: "iptables", Text: saved}},
		Nftables: []hostrules.NftablesListing{{Table: "ip nat"}, {Table: "inet mine", Text: "table inet mine {\n" + h["nft"] + "\n}"}},
		IPSets:   h["ipsets"],
		Links:    hostrules.ParseLinks(links + h["links"]),
	}
}

// shop publishes 8080:80 and 5353:53/udp.
func shop() Network {
	server := netip.MustParseAddr("172.30.1.2")
	return Network{
		Docker: Bridge{Name: "br-0123456789ab"}, Weft: Bridge{Name: "wfb"},
		Subnets: []netip.Prefix{netip.MustParsePrefix("172.30.1.0/24")},
		Ports: []Port{
			{Protocol: "tcp", Host: netip.AddrPortFrom(netip.Addr{}, 8080), Container: netip.AddrPortFrom(server, 80)},
			{Protocol: "udp", Host: netip.AddrPortFrom(netip.Addr{}, 5353), Container: netip.AddrPortFrom(server, 53)},
		},
	}
}

func report(r Result) string {
	var lines []string
	for _, d := range r.Differences {
		lines = append(lines, fmt.Sprintf("opens=%t intended=%t option=%s `%s` %s, %s; %s: %s",
			d.Opens, d.Intended, d.Option, d.Rule, d.Effect("shop", "would"), d.Reason(), d.Advice, d.Command))
	}
	return strings.Join(lines, "\n")
}

func forwardChain(rules ...string) string {
	return "chain guard { # handle 1\ntype filter hook forward priority filter; policy accept;\n" + strings.Join(rules, " # handle 7\n") + " # handle 7\n}"
}

func natChain(rule string) string {
	return "chain ports {\ntype nat hook prerouting priority dstnat; policy accept;\n" + rule + " # handle 7\n}"
}

const (
	setMark     = " -j MARK --set-xmark 0x1/0xffffffff"
	markClients = "-A PREROUTING -i eth0" + setMark
	dropMarked  = "-A DOCKER-USER -o eth0 -m mark --mark 0x1 -j DROP"
)

func TestRuleWithAnotherEffectIsNamedWithItsRemedy(t *testing.T) {
	for name, c := range map[string]struct {
		host host
		want []string
	}{
		"DROP in the chain DOCKER": {host{"first": "-A DOCKER ! -s 10.99.0.9/32 -i eth0 -j DROP"}, []string{
			"opens=true", "would reach shop at port 8080",
			" -o wfb+ ! -s 10.99.0.9/32 -i eth0 -m conntrack --ctstate NEW -j DROP",
		}},
		"one client of a UDP port":          {host{"first": "-A DOCKER -s 8.8.8.8/32 -p udp -m udp --dport 53 -j REJECT"}, []string{"opens=true", "5353/udp"}},
		"a VPN that is down":                {host{"first": "-A DOCKER -i wg+ -j DROP"}, []string{"opens=true"}},
		"a match of an unknown module":      {host{"first": "-A DOCKER -m geoip ! --source-country DE -j DROP"}, []string{"opens=true", "-m geoip ! --source-country DE -m"}},
		"a set that is still empty":         {host{"first": "-A DOCKER -m set --match-set bans src -j DROP", "ipsets": "create bans hash:ip"}, []string{"opens=true"}},
		"a jump from the chain DOCKER":      {host{"first": "-A DOCKER -j mine\n-A mine -s 8.8.8.8/32 -j DROP"}, []string{"opens=true", "NEW -j mine"}},
		"a queue in the chain DOCKER":       {host{"first": "-A DOCKER -j NFQUEUE --queue-num 1"}, []string{"opens=false", "perhaps gain or lose"}},
		"a comment for a shell":             {host{"mangle": markClients, "first": `-A DOCKER-USER -m mark --mark 0x1 -m comment --comment "it\'s $(x) --mark 0x1" -j DROP`}, []string{`0xefffffff -m comment --comment 'it'\''s $(x) --mark 0x1' `}},
		"a comment like a flag":             {host{"first": "-A DOCKER -m comment --comment -j -j DROP"}, []string{"-o wfb+ -m conntrack --ctstate NEW -j DROP"}},
		"a mark from a map":                 {host{"nft": forwardChain("meta mark 0x00000004 drop") + "\nchain marks {\ntype filter hook prerouting priority mangle;\nmeta mark set tcp dport map { 8080 : 0x00000004 }\n}"}, []string{"opens=true", "port 8080"}},
		"a kill switch in FORWARD":          {host{"last": "-A FORWARD ! -o wg0 -j REJECT"}, []string{"opens=false intended=true", "lose access"}},
		"a mark without a mask":             {host{"mangle": markClients, "first": "-A DOCKER-USER -m mark --mark 0x1 -j DROP"}, []string{"opens=true", "iptables -I DOCKER-USER 1 -m mark --mark 0x1/0xefffffff -j DROP && iptables -D DOCKER-USER -m mark --mark 0x1 -j DROP"}},
		"a mark in a verdict map":           {host{"mangle": markClients, "nft": forwardChain("meta mark vmap { 0x00000001 : drop, 0x00000002 : accept }")}, []string{"opens=true", "handle 7 meta mark & 0xefffffff vmap {"}},
		"a mark in a logging rule":          {host{"mangle": markClients, "nft": forwardChain(`meta mark 0x00000001 counter log prefix "no accept " level info reject comment "accept"`)}, []string{"opens=true"}},
		"a mark in a concatenation":         {host{"nft": forwardChain("meta mark . ip dscp { 0x00000001 . cs1 } drop")}, []string{"opens=false", "perhaps gain or lose"}},
		"a mark and a port":                 {host{"mangle": markClients, "nft": forwardChain("meta mark . tcp dport { 0x00000001 . 80 } drop")}, []string{"opens=true", "give the mark the mask"}},
		"a range of marks":                  {host{"mangle": markClients, "nft": forwardChain("meta mark < 0x00000010 iifname eth0 drop")}, []string{"opens=true", "meta mark & 0xefffffff < 0x00000010"}},
		"a mark in an anonymous chain":      {host{"mangle": markClients, "nft": forwardChain("iifname eth0 jump {", "meta mark 0x00000001 drop", "}")}, []string{"opens=true", "give the mark the mask"}},
		"a kill switch with an exception":   {host{"mangle": "-A PREROUTING -s 172.30.1.2/32 -j RETURN\n-A PREROUTING -s 172.30.1.0/24" + setMark, "first": dropMarked}, []string{"opens=true", "the outside"}},
		"a kill switch for a set":           {host{"mangle": "-A PREROUTING -m set --match-set vpn src" + setMark, "first": dropMarked, "ipsets": "create vpn hash:ip\nadd vpn 172.30.1.5"}, []string{"opens=true", "the outside"}},
		"an empty chain of fail2ban":        {host{"first": "-A DOCKER -p tcp -j mine\n-A mine -j RETURN"}, []string{"opens=true", "NEW -j mine"}},
		"a port added to the chain DOCKER":  {host{"late": "-A DOCKER -p tcp -m tcp --dport 8001 -j DNAT --to-destination 172.30.1.2:8000"}, []string{"opens=true", "--ctorigdstport 8001 "}},
		"a forwarded range":                 {host{"late": "-A PREROUTING -p udp -m udp --dport 10000:20000 -j DNAT --to-destination 172.30.1.2"}, []string{"-p udp -m conntrack --ctorigdstport 10000:20000 "}},
		"a forwarded address":               {host{"late": "-A PREROUTING -d 10.99.0.77/32 -j DNAT --to-destination 172.30.1.2"}, []string{"opens=true", "--ctorigdst 10.99.0.77/32 "}},
		"an address that is left to INPUT":  {host{"nat": "-A PREROUTING -d 10.99.0.1/32 -i eth0 -j ACCEPT", "first": "-A INPUT -j DROP"}, []string{"opens=true", "stops only Docker's NAT"}},
		"SNAT for a container and a client": {host{"nft": "chain out {\ntype nat hook postrouting priority srcnat + 10;\n" + `ip saddr { 172.17.0.0/16, 8.8.8.8 } oifname "wfb*" snat ip to 10.99.0.77` + "\n}"}, []string{"from another address"}},
		"SNAT for one container":            {host{"nat": "-A POSTROUTING -s 172.30.1.2/32 -o eth0 -j SNAT --to-source 10.99.0.77"}, []string{"option= "}},
		"SNAT on the only uplink":           {host{"nat": "-A POSTROUTING -s 172.30.1.0/24 -o eth0 -j SNAT --to-source 10.99.0.77"}, []string{"opens=false", "option=" + plugin.OptionHostIPv4 + "=10.99.0.77", "from another address than 10.99.0.77"}},
		"SNAT in the form of Docker's":      {host{"nat": "-A POSTROUTING -s 172.30.1.0/24 ! -o br-0123456789ab -j SNAT --to-source 10.99.0.77"}, []string{"option=" + plugin.OptionHostIPv4, `oifname != "wfb*" snat to 10.99.0.77`}},
		"SNAT on one of two uplinks":        {host{"nat": "-A POSTROUTING -o eth0 -j SNAT --to-source 10.99.0.77", "links": "4: wg0 inet 10.8.0.1/24"}, []string{"option= ", "host_ipv4=10.99.0.77; otherwise", `oifname "eth0" snat to 10.99.0.77;`}},
		"SNAT for mail in a user chain":     {host{"nat": "-A POSTROUTING -p tcp -m tcp --dport 25 -j mine\n-A mine -j SNAT --to-source 10.99.0.77"}, []string{"option= ", "th dport 25 snat to"}},
		"no NAT for IPsec":                  {host{"nat": "-A POSTROUTING -m policy --dir out --pol ipsec -j ACCEPT"}, []string{"opens=true", "rt ipsec exists snat to ip saddr;"}},
		"no NAT for a set":                  {host{"nat": "-A POSTROUTING -m set --match-set sites dst -j ACCEPT", "ipsets": "create sites hash:net"}, []string{"opens=true", "repeat the rule in a chain of nftables"}},
	} {
		for version, saved := range map[string]string{"29": docker29, "20": docker20} {
			if version == "20" && c.host["mangle"] != "" {
				saved = "*mangle\n:PREROUTING ACCEPT [0:0]\n#mangle\n" + saved
			}
			result := c.host.firewall(saved).Compare(t.Context(), shop())
			got := report(result)
			for _, want := range c.want {
				if !strings.Contains(got, want) || len(result.Differences) != 1 {
					t.Errorf("%s, Docker %s: want one rule with %q, got:\n%s", name, version, want, got)
				}
			}
		}
	}
}

func TestRuleWithTheSameEffectIsNotNamed(t *testing.T) {
	for name, h := range map[string]host{
		"no rule":                            {},
		"DROP in DOCKER-USER":                {"first": "-A DOCKER-USER ! -s 10.99.0.9/32 -i eth0 -j DROP"},
		"DROP in INPUT":                      {"first": "-A INPUT -j DROP"},
		"DROP at the end of FORWARD":         {"last": "-A FORWARD -j DROP"},
		"an unpublished port in DOCKER":      {"first": "-A DOCKER -p tcp -m tcp --dport 5432 -j DROP"},
		"another subnet in DOCKER":           {"first": "-A DOCKER -d 172.17.0.0/16 -j DROP"},
		"LOG in DOCKER":                      {"first": "-A DOCKER -j LOG"},
		"DROP in DOCKER, and its remedy":     {"first": "-A DOCKER -i eth0 -j DROP\n-A DOCKER-USER -i eth0 -o wfb+ -m conntrack --ctstate NEW -j DROP"},
		"a mark with a mask":                 {"mangle": markClients, "first": "-A DOCKER-USER -m mark --mark 0x1/0xff -j DROP"},
		"a mark that nothing sets":           {"first": "-A DOCKER-USER -m mark --mark 0x1 -j DROP"},
		"a mark before weft sets its bit":    {"mangle": markClients + "\n-A FORWARD -m mark --mark 0x1 -j DROP"},
		"SNAT below Docker's masquerading":   {"late": "-A POSTROUTING -o eth0 -j SNAT --to-source 10.99.0.77"},
		"SNAT to the first address":          {"nat": "-A POSTROUTING -o eth0 -j SNAT --to-source 10.99.0.1"},
		"SNAT for a VPN's clients":           {"nat": "-A POSTROUTING -s 10.8.0.0/24 -o eth0 -j SNAT --to-source 10.99.0.77"},
		"a map of ports for a machine":       {"nft": natChain(`iifname "eth0" dnat ip to tcp dport map { 2222 : 192.168.122.5 . 22 }`)},
		"an address and port for a machine":  {"nft": natChain("ip daddr . tcp dport { 10.99.0.1 . 2222 } dnat ip to 192.168.122.5")},
		"high ports for a machine":           {"nft": natChain("tcp dport >= 50000 dnat ip to 192.168.122.5")},
		"a verdict map of services":          {"nft": natChain("meta l4proto . th dport vmap { tcp . 30080 : goto svc }") + "\nchain svc {\ndnat ip to 10.244.0.5\n}"},
		"a firewall that knows both bridges": {"nft": forwardChain("ct state vmap { invalid : drop, established : accept }", `iifname { "br-*", "wfb*" } accept`, "ct status dnat accept", "drop")},
	} {
		for _, saved := range []string{docker29, docker20} {
			if got := report(h.firewall(saved).Compare(t.Context(), shop())); got != "" {
				t.Errorf("%s: got %s", name, got)
			}
		}
	}
}

func TestLibvirtBetweenTheRulesOfDocker20IsNotNamed(t *testing.T) {
	const (
		libvirt = "-A mine -o virbr0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n" +
			"-A mine -s 192.168.122.0/24 -i virbr0 -j ACCEPT\n-A mine -o virbr0 -j REJECT\n-A mine -i virbr0 -j REJECT\n-A FORWARD -j mine\n"
		jump = "-A FORWARD -j DOCKER-USER\n"
	)
	h := host{"links": "4: virbr0 inet 192.168.122.1/24"}
	for name, rules := range map[string]string{
		"below the network's rules": jump + libvirt,
		"above the network's rules": jump + libvirt + "-A FORWARD -o br-0123456789ab -j DOCKER\n",
	} {
		if got := report(h.firewall(strings.Replace(docker20, jump, rules, 1)).Compare(t.Context(), shop())); got != "" {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestManualsRuleForTheMarkOpensOnPurpose(t *testing.T) {
	h := host{"nft": forwardChain("meta mark & 0x10000000 != 0x00000000 accept", "drop")}
	if got := report(h.firewall(docker29).Compare(t.Context(), shop())); !strings.HasPrefix(got, "opens=true intended=true") {
		t.Errorf("got %s", got)
	}
}

func TestDropInForwardOpensBesideDockersNftablesBackend(t *testing.T) {
	const saved = "*filter\n:FORWARD ACCEPT [0:0]\n-A FORWARD -s 8.8.8.8/32 -j DROP\n"
	if got := report(host{}.firewall(saved).Compare(t.Context(), shop())); !strings.Contains(got, "opens=true intended=false") || !strings.Contains(got, "-t mangle -A FORWARD") {
		t.Errorf("got %s", got)
	}
}

func TestRedirectInIptablesLegacyMayPrecedeDockersNAT(t *testing.T) {
	const legacy = "*nat\n:PREROUTING ACCEPT [0:0]\n-A PREROUTING -p tcp -m tcp --dport 8080 -j REDIRECT --to-ports 9\n"
	firewall := Parse(hostrules.Listings{
		Iptables: []hostrules.IptablesListing{{Program: "iptables", Text: docker29}, {Program: "iptables-legacy", Legacy: true, Text: legacy}},
		Nftables: []hostrules.NftablesListing{{Table: "ip nat"}},
	})
	if got := report(firewall.Compare(t.Context(), shop())); !strings.HasPrefix(got, "opens=true") || !strings.Contains(got, "`iptables-legacy -t nat") {
		t.Errorf("got %s", got)
	}
}

func TestOpeningIsFoundBesideAnOptionForTheSource(t *testing.T) {
	h := host{
		"nat":    "-A POSTROUTING -s 172.30.1.0/24 -j SNAT --to-source 10.99.0.77",
		"mangle": "-A PREROUTING -s 172.30.1.0/24 -p tcp -m tcp --dport 25 -j MARK --set-xmark 0x1/0xffffffff",
		"first":  "-A DOCKER-USER -m mark --mark 0x1 -j DROP",
	}
	n := shop()
	n.Weft.Options = map[string]string{plugin.OptionHostIPv4: "10.99.0.77"}
	if got := report(h.firewall(docker29).Compare(t.Context(), n)); !strings.Contains(got, "opens=true") || strings.Contains(got, "SNAT") {
		t.Errorf("got %s", got)
	}
}

func TestOpeningIsFoundBelowThousandsOfBansAndPorts(t *testing.T) {
	var bans strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&bans, "-A DOCKER-USER -s 11.0.%d.%d/32 -j REJECT\n", i/250, i%250+1)
	}
	n := shop()
	for port := uint16(10000); port <= 20000; port++ {
		n.Ports = append(n.Ports, Port{Protocol: "udp", Host: netip.AddrPortFrom(netip.Addr{}, port), Container: netip.AddrPortFrom(n.Ports[0].Container.Addr(), port)})
	}
	result := host{"first": bans.String() + "-A DOCKER -s 8.8.8.8/32 -p udp -m udp --dport 15000 -j DROP"}.firewall(docker29).Compare(t.Context(), n)
	if got := report(result); !strings.Contains(got, "15000/udp") || result.Incomplete {
		t.Errorf("got %s, incomplete: %t", got, result.Incomplete)
	}
}

func TestOpeningIsFoundBelowHundredsOfDifferentRules(t *testing.T) {
	var exceptions strings.Builder
	for i := range 300 {
		fmt.Fprintf(&exceptions, "-A DOCKER-USER -s 11.0.%d.%d/32 -p tcp -m tcp --dport %d -j RETURN\n", i/250, i%250+1, 80+i)
	}
	result := host{"first": exceptions.String() + "-A DOCKER -s 8.8.8.8/32 -p udp -m udp --dport 53 -j DROP"}.firewall(docker29).Compare(t.Context(), shop())
	if got := report(result); !strings.Contains(got, "5353/udp") || result.Incomplete {
		t.Errorf("got %s, incomplete: %t", got, result.Incomplete)
	}
}

func TestCopyOfRuleKeepsTheOrderOfDockerUser(t *testing.T) {
	const (
		drop      = "-A DOCKER -i eth0 -j DROP"
		exception = "-A DOCKER -s 8.8.0.0/16 -j ACCEPT\n"
		copied    = "-o wfb+ -i eth0 -m conntrack --ctstate NEW -j DROP"
		trusts    = "-A DOCKER-USER -s 8.8.8.8/32 -j ACCEPT\n"
		returns   = "-A DOCKER-USER -s 9.9.9.9/32 -j RETURN\n"
	)
	for rules, want := range map[string]string{
		trusts + drop: "iptables -A DOCKER-USER " + copied,
		trusts + "-A DOCKER-USER -j RETURN\n" + drop: "iptables -I DOCKER-USER 2 " + copied,
		returns + drop:   "iptables -t mangle -A FORWARD " + copied,
		exception + drop: "iptables -t mangle -A FORWARD -o wfb+ -s 8.8.0.0/16 -m conntrack --ctstate NEW -j ACCEPT && iptables -t mangle -A FORWARD " + copied,
		"-A DOCKER-CT -j CONNMARK --set-xmark 0x1/0xff\n-A DOCKER -m connmark --mark 0x1 -j DROP": "",

		trusts + returns + drop: "",
	} {
		differences := host{"first": rules}.firewall(docker29).Compare(t.Context(), shop()).Differences
		if len(differences) != 1 || differences[0].Command != want {
			t.Errorf("%s\ngot %s\nwant %s", rules, report(Result{Differences: differences}), want)
		}
	}
}

func TestDropThatAnotherProgramOvertakesIsUnreached(t *testing.T) {
	const (
		tailscale = "-A mine -i tailscale0 -j MARK --set-xmark 0x40000/0xff0000\n-A mine -m mark --mark 0x40000/0xff0000 -j ACCEPT\n"
		jump      = "-A FORWARD -j mine\n"
		drop      = "-A DOCKER-USER -i tailscale0 -o wfs+ -j DROP\n"
		link      = "4: tailscale0 inet 100.64.0.1/32"
	)
	for name, c := range map[string]struct {
		host host
		want string
	}{
		"above Docker's": {host{"first": tailscale + jump + drop}, "iptables -t mangle -A FORWARD -i tailscale0 -o wfs+ -j DROP"},
		"by its subnet":  {host{"first": tailscale + jump + "-A DOCKER-USER -s 100.64.0.0/10 -j REJECT", "links": link}, "iptables -t mangle -A FORWARD -s 100.64.0.0/10 -j DROP"},
		"below Docker's": {host{"first": tailscale + drop, "last": jump}, ""},
		"with a remedy":  {host{"first": tailscale + jump + drop, "mangle": "-A FORWARD -i tailscale0 -o wfs+ -j DROP"}, ""},
		"for everybody":  {host{"first": tailscale + jump + "-A DOCKER-USER -o wfs+ -j DROP", "links": link}, ""},
		"another VPN":    {host{"first": tailscale + jump + "-A DOCKER-USER -i wg0 -j DROP"}, ""},
	} {
		got := ""
		for _, unreached := range c.host.firewall(docker29).UnreachedDrops() {
			got += unreached.Command
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("-A DOCKER ! -s 10.99.0.9/32 -i eth0 -j DROP", "-A POSTROUTING -d 10.0.0.0/8 -j RETURN", forwardChain("meta mark set ct mark & 0xff | 0x1"))
	f.Add("-A FORWARD -g mine\n-A mine -j mine\n-A DOCKER-USER -p -j DROP", "-A PREROUTING -j DNAT --to-destination :9", forwardChain("ip saddr vmap @m", "jump {"))
	f.Add("-A DOCKER -g DOCKER-USER\n-A", "-A mine -j NETMAP", "set s {\nelements = { 1.1.1.1,\n2.2.2.2 }\n}\n"+forwardChain("ip saddr @s goto guard", "meta mark set"))
	f.Fuzz(func(t *testing.T, filter, nat, nft string) {
		firewall := host{"first": filter, "nat": nat, "nft": nft}.firewall(docker29)
		report(firewall.Compare(t.Context(), shop()))
		firewall.UnreachedDrops()
	})
}
