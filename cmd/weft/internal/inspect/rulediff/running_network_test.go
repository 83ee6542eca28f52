package rulediff

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

// These tests have a network that runs, so that Docker's side is what the host has.

const shopBridge = "br-0123456789ab"

// rulesOfShop are those of Docker 29 for [runningShop], by the comments of [docker29] that they precede.
var rulesOfShop = map[string]string{
	"#last": `-A DOCKER -d 172.30.1.2/32 ! -i $BR -o $BR -p tcp -m tcp --dport 80 -j ACCEPT
-A DOCKER -d 172.30.1.3/32 ! -i $BR -o $BR -p tcp -m tcp --dport 5432 -j ACCEPT
-A DOCKER ! -i $BR -o $BR -j DROP
-A DOCKER-BRIDGE -o $BR -j DOCKER
-A DOCKER-CT -o $BR -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A DOCKER-FORWARD -i $BR -j ACCEPT
`,
	"#late": `-A POSTROUTING -s 172.30.1.0/24 ! -o $BR -j MASQUERADE
-A DOCKER ! -i $BR -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.30.1.2:80
-A DOCKER ! -i $BR -p tcp -m tcp --dport 5432 -j DNAT --to-destination 172.30.1.3:5432
`,
}

const rawRulesOfShop = `*raw
:PREROUTING ACCEPT [0:0]
#raw
-A PREROUTING -d 172.30.1.2/32 ! -i $BR -j DROP
-A PREROUTING -d 172.30.1.3/32 ! -i $BR -j DROP
`

const mainRoutes = `default via 10.99.0.254 dev eth0
10.99.0.0/24 dev eth0 proto kernel scope link src 10.99.0.1
172.17.0.0/16 dev docker0 proto kernel scope link src 172.17.0.1
local 10.99.0.1 dev eth0 table local proto kernel scope host src 10.99.0.1
`

func runningShop() Network {
	n := shop()
	web, db := netip.MustParseAddrPort("172.30.1.2:80"), netip.MustParseAddrPort("172.30.1.3:5432")
	n.Running = []netip.Addr{web.Addr(), db.Addr()}
	n.Ports = []Port{
		{Protocol: "tcp", Host: netip.AddrPortFrom(netip.Addr{}, 8080), Container: web, Name: "web", Open: true},
		{Protocol: "tcp", Host: netip.AddrPortFrom(netip.Addr{}, 5432), Container: db, Name: "db", Open: true},
	}
	return n
}

// withShop returns the firewall of a host on which [runningShop] runs. The key deleted has a pattern for the lines of
// Docker's that are gone, legacy has the output of iptables-legacy-save, and rules and routes have that of ip.
func (h host) withShop() *Firewall {
	saved := rawRulesOfShop + docker29
	for place, rules := range rulesOfShop {
		saved = strings.Replace(saved, place, rules+place, 1)
	}
	if h["deleted"] != "" {
		saved = regexp.MustCompile(`(?m)^.*(`+h["deleted"]+`).*\n`).ReplaceAllString(saved, "")
	}
	listings := h.listings(saved)
	listings.Iptables[0].Text = strings.ReplaceAll(listings.Iptables[0].Text, "$BR", shopBridge)
	listings.Iptables = append(listings.Iptables, hostrules.IptablesListing{Program: "iptables-legacy", Legacy: true, Text: h["legacy"]})
	listings.Routing, listings.Routes = map[string]string{"-4": h["rules"]}, map[string]string{"-4": mainRoutes + h["routes"]}
	listings.FiltersBridges = map[string]bool{"iptables": h["br_netfilter"] != ""}
	return Parse(listings)
}

const (
	onlyWebInInput = "-A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT\n-A INPUT -p tcp -m tcp --dport 8080 -j ACCEPT\n-A INPUT -j DROP"
	wgQuick        = "32764:\tfrom all lookup main suppress_prefixlength 0 proto unspec\n32765:\tnot from all fwmark 0xca6c lookup 51820 proto unspec\n"
	tailscaleRules = "5210:\tfrom all fwmark 0x80000/0xff0000 lookup main\n5250:\tfrom all fwmark 0x80000/0xff0000 unreachable\n5270:\tfrom all lookup 52\n"
	tailnetRoutes  = "100.64.0.2 dev tailscale0 table 52\n"
)

var fullTunnel = host{"rules": wgQuick, "routes": "default dev wg0 table 51820 scope link\n", "links": "4: wg0 inet 10.8.0.2/24"}

func TestChangedPathOfRunningNetworkIsFound(t *testing.T) {
	const opensDatabase = "opens=true intended=false option= `iptables -A INPUT -j DROP` strangers would reach db at port 5432, "
	for name, c := range map[string]struct {
		host host
		want []string
	}{
		"all rules and chains flushed": {host{"deleted": "-A |:DOCKER", "first": onlyWebInInput}, []string{opensDatabase, "docker-proxy"}},
		"a port that docker-proxy serves": {
			host{"deleted": "-A |:DOCKER", "first": onlyWebInInput},
			[]string{"strangers would reach web at port 8080 under their own addresses instead of the host's"},
		},
		"Docker's chains emptied":   {host{"deleted": "-A ", "first": onlyWebInInput}, []string{opensDatabase, "containers of shop would reach the outside"}},
		"one port's DNAT deleted":   {host{"deleted": "5432 -j DNAT", "first": "-A INPUT -j DROP"}, []string{opensDatabase}},
		"one port's ACCEPT deleted": {host{"deleted": "5432 -j ACCEPT"}, []string{"opens=true intended=false option= `` strangers would reach db at port 5432, "}},
		"masquerading deleted":      {host{"deleted": "172.30.1.0/24"}, []string{"opens=true", "would reach the outside under the host's address"}},
		"the jump to NAT narrowed": {
			host{"deleted": "--dst-type LOCAL", "nat": "-A PREROUTING -i wg0 -m addrtype --dst-type LOCAL -j DOCKER", "first": "-A INPUT -j DROP"},
			[]string{"strangers would reach web at port 8080 and db at port 5432, "},
		},
		"containers' own addresses admitted": {
			host{"raw": "-A PREROUTING -s 10.99.0.9/32 -j ACCEPT"},
			[]string{"10.99.0.9/32 -j ACCEPT` machines such as 10.99.0.9 would lose access to containers of shop at their own addresses"},
		},
		"the full tunnel of wg-quick": {fullTunnel, []string{
			"opens=true intended=true option= `ip -4 rule add priority 32765 not from all fwmark 0xca6c lookup 51820` strangers would reach web at port 8080 and db",
		}},
		"two halves of a default route": {host{"routes": "0.0.0.0/1 dev tun0\n128.0.0.0/1 dev tun0\n"}, []string{"opens=true", "route add 128.0.0.0/1 dev tun0`"}},
		"the LAN as a route of the tailnet": {
			host{"rules": tailscaleRules, "routes": "10.99.0.0/24 dev tailscale0 table 52\n"},
			[]string{"opens=true", "machines such as 10.99.0.2 would reach web"},
		},
		"a rule for the subnet below a VPN's": {
			host{"rules": tailscaleRules + "6000:\tfrom 172.30.1.0/24 prohibit\n"},
			[]string{"opens=true", "172.30.1.0/24 prohibit` strangers would reach web"},
		},
		"only Docker's bridges admitted": {
			host{"nft": forwardChain("ct state established accept", "ct status dnat accept", `iifname "br-*" accept`, "drop")},
			[]string{"the containers of shop would lose access to the outside", `nft 'add rule inet mine guard position 7 iifname "wfb*" accept'`},
		},
		"the host's own packets in a tunnel": {
			host{"rules": "100:\tfrom all iif lo lookup 7\n", "routes": "default dev wg0 table 7\n"},
			[]string{"opens=true", "the containers of shop would reach the host"},
		},
		"weft's bridges closed in OUTPUT": {host{"first": ":OUTPUT ACCEPT [0:0]\n-A OUTPUT -o wfb+ -j DROP"}, []string{"the containers of shop would lose access to the host"}},
		"siblings kept apart in the chain DOCKER": {
			host{"br_netfilter": "on", "first": "-A DOCKER -s 172.30.1.3/32 -j DROP"},
			[]string{"opens=true", "the containers of shop would reach each other"},
		},
		"a mark from the table nat, for the chain DOCKER": {
			host{"nat": "-A PREROUTING" + setMark, "first": "-A DOCKER -m mark --mark 0x1 -j DROP\n-A DOCKER-USER -o wfb+ -m mark --mark 0x1/0xff -j DROP"},
			[]string{"opens=true", "set the mark in the table mangle"},
		},
		"a VPN that admits exactly its mark": {
			host{"mangle": "-A PREROUTING -i wt0" + setMark, "nft": forwardChain("meta mark 0x00000001 accept", "ct state established accept", `iifname "wt0" drop`)},
			[]string{"opens=false", "machines behind wt0 would lose access to web at port 8080 and db at port 5432"},
		},
	} {
		got := report(c.host.withShop().Compare(t.Context(), runningShop()))
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: want %q, got:\n%s", name, want, got)
			}
		}
	}
}

func TestPortOnAddressOfVPNAnswersAsBefore(t *testing.T) {
	n := runningShop()
	for i, p := range n.Ports {
		n.Ports[i].Host = netip.AddrPortFrom(netip.MustParseAddr("10.8.0.2"), p.Host.Port())
	}
	if got := report(fullTunnel.withShop().Compare(t.Context(), n)); got != "" {
		t.Errorf("got %s", got)
	}
}

func TestPortOfStoppedContainerGetsTheRulesThatDockerWouldWrite(t *testing.T) {
	n := runningShop()
	n.Ports[1].Open, n.Running = false, n.Running[:1]
	if got := report(host{"deleted": "172.30.1.3", "first": "-A INPUT -j DROP"}.withShop().Compare(t.Context(), n)); got != "" {
		t.Errorf("got %s", got)
	}
}

// bridgedGuests has the form of Proxmox's firewall, which filters the frames of its guests.
const bridgedGuests = `*filter
:INPUT ACCEPT [0:0]
:FORWARD ACCEPT [0:0]
:PVEFW-FORWARD - [0:0]
:PVEFW-FWBR-IN - [0:0]
-A INPUT -j DROP
-A FORWARD -j PVEFW-FORWARD
-A PVEFW-FORWARD -m conntrack --ctstate INVALID -j DROP
-A PVEFW-FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A PVEFW-FORWARD -m physdev --physdev-in fwln+ --physdev-is-bridged -j PVEFW-FWBR-IN
-A PVEFW-FWBR-IN -s 224.0.0.0/4 -j DROP
-A PVEFW-FWBR-IN -m physdev --physdev-out tap100i0 --physdev-is-bridged -j DROP
`

// kubernetes returns rules in the form of those of k3s, with five rules of NAT for each service.
func kubernetes(services, pods int) host {
	var chains, nat, filter strings.Builder
	for i := range services {
		service, pod := fmt.Sprintf("10.43.%d.%d/32", i/250, i%250+1), fmt.Sprintf("10.42.0.%d", i%pods+2)
		fmt.Fprintf(&chains, ":SVC-%d - [0:0]\n:SEP-%[1]d - [0:0]\n", i)
		fmt.Fprintf(&nat, "-A SERVICES -d %s -p tcp -m tcp --dport %d -j SVC-%d\n", service, 8000+i, i)
		fmt.Fprintf(&nat, "-A SVC-%d ! -s 10.42.0.0/16 -d %s -p tcp -j mine\n-A SVC-%[1]d -j SEP-%[1]d\n", i, service)
		fmt.Fprintf(&nat, "-A SEP-%d -s %s/32 -j mine\n-A SEP-%[1]d -p tcp -m tcp -j DNAT --to-destination %[2]s:80\n", i, pod)
	}
	for i := range pods {
		fmt.Fprintf(&filter, ":POD-%d - [0:0]\n", i)
		for _, end := range []string{"-d", "-s"} {
			fmt.Fprintf(&filter, "-A mine %s 10.42.0.%d/32 -j POD-%d\n", end, i+2, i)
			fmt.Fprintf(&filter, "-A mine %s 10.42.0.%d/32 -m physdev --physdev-is-bridged -j POD-%d\n", end, i+2, i)
		}
		fmt.Fprintf(&filter, `-A POD-%d -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A POD-%[1]d -j MARK --set-xmark 0x10000/0x10000
-A POD-%[1]d -m mark ! --mark 0x10000/0x10000 -j REJECT
-A POD-%[1]d -j MARK --set-xmark 0x20000/0x20000
`, i)
	}
	return host{
		"links": "4: cni0 inet 10.42.0.1/24\n5: flannel.1 inet 10.42.0.0/32",
		"first": filter.String() + "-A FORWARD -j mine\n-A FORWARD -m mark --mark 0x20000/0x20000 -j ACCEPT",
		"last":  "-A FORWARD -s 10.42.0.0/16 -j ACCEPT\n-A FORWARD -d 10.42.0.0/16 -j ACCEPT",
		"nat": ":SERVICES - [0:0]\n" + chains.String() + nat.String() + `-A mine -j MARK --set-xmark 0x4000/0x4000
-A PREROUTING -j SERVICES
-A POSTROUTING -m mark --mark 0x4000/0x4000 -j MASQUERADE --random-fully
-A POSTROUTING -s 10.42.0.0/16 ! -d 224.0.0.0/4 -j MASQUERADE --random-fully`,
	}
}

func TestOrdinaryHostChangesNoPath(t *testing.T) {
	for name, h := range map[string]host{
		"no rule":                           {},
		"a port of any address redirected":  {"nat": "-A PREROUTING -p tcp -m tcp --dport 443 -j REDIRECT --to-ports 8443"},
		"a published port allowed in INPUT": {"first": onlyWebInInput},
		"br_netfilter":                      {"br_netfilter": "on"},
		"siblings unseen by the firewall":   {"first": "-A DOCKER -s 172.30.1.0/24 -j DROP"},
		"weft's bridges admitted to DNS":    {"first": "-A INPUT -i wfb+ -p udp -m udp --dport 53 -j ACCEPT\n-A INPUT -j DROP"},
		"DROP in INPUT":                     {"first": "-A INPUT -j DROP"},
		"Proxmox in iptables-legacy":        {"legacy": bridgedGuests},
		"Tailscale without exit node":       {"rules": tailscaleRules, "routes": tailnetRoutes, "first": "-A FORWARD -s 100.64.0.2/32 -j ACCEPT"},
		"a VPN for private addresses":       {"rules": wgQuick, "routes": "10.8.0.0/24 dev wg0 table 51820\n"},
		"a table for a second address":      {"rules": "100:\tfrom 10.99.0.77 lookup 7\n", "routes": "default via 10.99.0.253 dev eth0 table 7\n"},
		"k3s with 1,000 rules of NAT":       kubernetes(200, 110),
		"k3s with 4,000 rules of NAT":       kubernetes(800, 110),
	} {
		t.Run(name, func(t *testing.T) {
			for driver, n := range map[string]Network{"Docker": runningShop(), "weft": shop()} {
				if result := h.withShop().Compare(t.Context(), n); report(result) != "" || result.Incomplete {
					t.Errorf("a network of %s: got %s, incomplete: %t", driver, report(result), result.Incomplete)
				}
			}
		})
	}
}

func TestDropInIptablesLegacyCountsBesideDockersIptablesNft(t *testing.T) {
	h := host{"legacy": bridgedGuests + "-A PVEFW-FORWARD -s 8.8.8.8/32 -j DROP\n"}
	if got := report(h.withShop().Compare(t.Context(), runningShop())); !strings.Contains(got, "machines such as 8.8.8.8 would reach web") {
		t.Errorf("got %s", got)
	}
}
