//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// Each of these texts selects rules that the manual prints.
const (
	ruleAgainstVPNClients = "-i wg0 -o wfs+"
	ruleAgainstTailnet    = "-i tailscale0 -o wfb+"
	ruleKillSwitch        = "-o eth0 -j DROP"
	ruleForOtherCard      = "-i eth1 -o wfs+"
	ruleRouterPolicy      = "ip6tables -P FORWARD DROP"
	ruleAgainstVLAN       = "-i wfs+ -s SUBNET"
	rulePastDockersPolicy = "iptables -A FORWARD -o wfb+"

	nftRuleForMark    = "forward meta mark"
	nftRuleForPort    = `oifname "wfb*" tcp dport 80`
	nftRuleForVPN     = "iifname wg0"
	nftRuleForProxied = "input tcp dport 8080"

	ufwRuleForPort      = "ufw route allow"
	ufwRuleAgainstPort  = "ufw deny 8080"
	ufwRuleForBroadcast = "ufw allow 7359/udp"
	ufwRuleForDNS       = "ufw allow in on wfb+ to any port 53"
	ufwRuleForDiscovery = "61900:61999"

	firewalldZone        = "--add-interface=wfb+"
	firewalldPolicy      = "--new-policy=weft"
	firewalldDirectRules = "--direct --add-rule"
)

// TestEachPrintedRuleHasATest fails for a new rule in the manual, until a test of this file types it.
func TestEachPrintedRuleHasATest(t *testing.T) {
	t.Parallel()
	tested := []string{
		ruleAgainstVPNClients, ruleAgainstTailnet, ruleKillSwitch, ruleForOtherCard, ruleRouterPolicy, ruleAgainstVLAN, rulePastDockersPolicy,
		nftRuleForMark, nftRuleForPort, nftRuleForVPN, nftRuleForProxied,
		ufwRuleForPort, ufwRuleAgainstPort, ufwRuleForBroadcast, ufwRuleForDNS, ufwRuleForDiscovery,
		firewalldZone, firewalldPolicy, firewalldDirectRules,
	}
	for _, rule := range printedRules(t) {
		if !slices.ContainsFunc(tested, func(text string) bool { return strings.Contains(rule, text) }) {
			t.Errorf("no test types: %s", rule)
		}
	}
}

// tcpPath is a connection that a rule opens or closes.
type tcpPath struct {
	from vantage
	to   string
}

// pathsTo returns the paths from a namespace to a port at several addresses.
func pathsTo(from vantage, port string, addresses ...string) (paths []tcpPath) {
	for _, address := range addresses {
		if strings.Contains(address, ":") {
			address = "[" + address + "]"
		}
		paths = append(paths, tcpPath{from, address + ":" + port})
	}
	return paths
}

func wantPathsOpen(t *testing.T, paths ...tcpPath) {
	t.Helper()
	for _, p := range paths {
		out, err := harness.Output(p.from.command(harness.Suite.Probe, "dial", "-wait", harness.Patience(), "tcp", p.to))
		if !strings.Contains(out, `"name"`) {
			t.Fatalf("%s is closed: %s %v", p.to, out, err)
		}
	}
}

func wantPathsClosed(t *testing.T, paths ...tcpPath) {
	t.Helper()
	var all sync.WaitGroup
	outputs := make([]string, len(paths))
	for i, p := range paths {
		all.Go(func() {
			outputs[i], _ = harness.Output(p.from.command(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", p.to)) // The output has the error.
		})
	}
	all.Wait()
	for i, out := range outputs {
		if !strings.Contains(out, `"err"`) {
			t.Errorf("%s is not closed: %s", paths[i].to, out)
		}
	}
}

// subnetRouter is a host with Tailscale and these containers:
//
//   - web, on a bridge, with port 8080;
//   - admin, on a bridge with host_firewall=true, with port 8081;
//   - station, on the LAN with host access.
type subnetRouter struct {
	tailscaleHost
	order                     chainOrder
	client, tailnet, web, lan vantage // lan is in the container station
}

const (
	lanStation4, lanStation6 = "198.51.100.161", "2001:db8:1::161"
	shopGateway              = "10.201.0.1"
)

// newSubnetRouter takes further options for the network of web.
func newSubnetRouter(t *testing.T, e *harness.Engine, options ...string) subnetRouter {
	t.Helper()
	e.Allow(" -I FORWARD ", 0, harness.HookMoves, "the test adds rules to FORWARD")
	e.WeftNetwork(t, "shop", append([]string{"--subnet", net1, "--gateway", shopGateway, "--ipv6", "--subnet", net1v6}, options...)...)
	e.WeftNetwork(t, "guarded", "--subnet", net2, "--ipv6", "--subnet", net2v6, "-o", "host_firewall=true")
	e.WeftNetwork(t, "lan", lan6Args("-o", "mode=macvlan", "-o", "host_access=true", "-o", "probe=false")...)
	e.Run(t, "web", "--network", "shop", "-p", "8080:80", "-p", "7359:53/udp")
	e.Run(t, "admin", "--network", "guarded", "-p", "8081:80")
	e.Run(t, "station", "--network", "lan", "--ip", lanStation4, "--ip6", lanStation6)
	e.LAN.Client.Serve(t, "tcp:80")
	h := startTailscale(t, e)
	h.peer.Serve(t, "tcp:80")
	h.advertiseRoutes(t, lan4, lan6)
	return subnetRouter{
		tailscaleHost: h,
		client:        newVantage(t, e.LAN.Client),
		tailnet:       newVantage(t, h.peer),
		web:           vantageOf(t, e, "web"),
		lan:           vantageOf(t, e, "station"),
	}
}

// types types the printed rules that contain a text.
func (h subnetRouter) types(t *testing.T, text string) {
	t.Helper()
	for _, rule := range printedRulesWith(t, text) {
		typeRule(t, h.Engine, rule)
	}
}

// addIptables types a command that inserts or appends a rule, and deletes the rule when the test ends.
func (h subnetRouter) addIptables(t *testing.T, rule string) {
	t.Helper()
	typeRule(t, h.Engine, rule)
	deletion := strings.NewReplacer(" -I ", " -D ", " -A ", " -D ").Replace(rule)
	t.Cleanup(func() { typeRule(t, h.Engine, deletion) })
}

// typesInBothFamilies adds a printed rule of iptables, and the same with ip6tables, until the test ends.
func (h subnetRouter) typesInBothFamilies(t *testing.T, text string) {
	t.Helper()
	for _, rule := range printedRulesWith(t, text) {
		h.addIptables(t, rule)
		h.addIptables(t, strings.Replace(rule, "iptables", "ip6tables", 1))
	}
}

// addNftables loads the table inet filter until the test ends.
func (h subnetRouter) addNftables(t *testing.T, chains string) {
	t.Helper()
	h.Net(t, "nft", "table inet filter {\n"+chains+"\n}")
	t.Cleanup(func() { h.Net(t, "nft", "delete table inet filter") })
}

// addDevice connects a machine with the addresses 10.5.0.2 and fd05::2 to a new link of the host, until the test ends.
func (h subnetRouter) addDevice(t *testing.T, link string, bridged bool) vantage {
	t.Helper()
	device := deviceBehind(t, installHost{h.Engine}, link, "10.5.0", bridged)
	t.Cleanup(func() {
		device.DeletePort(t, "eth0")
		h.DeletePort(t, link)
	})
	h.Net(t, "ip", "addr", "add", "fd05::1/64", "dev", link, "nodad")
	device.Net(t, "sh", "-ec", "ip link set lo up; ip addr add fd05::2/64 dev eth0 nodad; ip route add default via fd05::1")
	device.Serve(t, "tcp:80")
	return newVantage(t, device)
}

func TestManualsRulesWorkBesideTailscale(t *testing.T) {
	t.Parallel()
	h := newSubnetRouter(t, newStockHost(t))
	for _, order := range chainOrders {
		t.Run(string(order), func(t *testing.T) {
			h.order = order
			// The previous round has removed its rules, so the plugin may be about to remove its hook. That would
			// renumber FORWARD while placeChains counts the rules.
			h.Reconcile(t)
			h.placeChains(t, order)
			t.Run("VPN clients and LAN containers", h.checkRuleAgainstVPNClients)
			t.Run("tailnet and host_firewall", h.checkRuleAgainstTailnet)
			t.Run("kill switch", h.checkKillSwitch)
			t.Run("DOCKER-USER", h.checkDockerUser)
			t.Run("doctor and a rule that is never reached", h.checkUnreachedDrop)
			if !harness.Nightly(t.Name() + ": rules that Tailscale's chains do not concern") {
				return
			}
			t.Run("rules appended to FORWARD", h.checkAppendedRules)
			t.Run("another card", h.checkRuleForOtherCard)
			t.Run("LAN containers and the host", h.checkRulesAgainstVLAN)
			t.Run("nftables forward chain", h.checkNftablesForward)
			t.Run("nftables input chain", h.checkNftablesInput)
		})
	}
}

func (h subnetRouter) checkRuleAgainstVPNClients(t *testing.T) {
	paths := pathsTo(h.tailnet, "80", lanStation4, lanStation6)
	wantPathsOpen(t, paths...)
	h.typesInBothFamilies(t, ruleAgainstVPNClients)
	wantPathsClosed(t, paths...)
	wantPathsOpen(t, pathsTo(h.web, "80", lanStation4, lanStation6)...)
}

func (h subnetRouter) checkRuleAgainstTailnet(t *testing.T) {
	paths := pathsTo(h.tailnet, "8081", tailnetHost4, tailnetHost6)
	wantPathsOpen(t, paths...)
	h.typesInBothFamilies(t, ruleAgainstTailnet)
	wantPathsClosed(t, append(paths, pathsTo(h.tailnet, "8080", tailnetHost4, tailnetHost6)...)...)
	wantPathsOpen(t, pathsTo(h.web, "80", tailnetPeer4, tailnetPeer6)...)
}

func (h subnetRouter) checkKillSwitch(t *testing.T) {
	device := h.addDevice(t, "eth0", false)
	paths := append(pathsTo(h.web, "80", "10.5.0.2", "fd05::2"), pathsTo(device, "8080", "10.5.0.1", "fd05::1")...)
	wantPathsOpen(t, paths...)
	h.typesInBothFamilies(t, ruleKillSwitch)
	wantPathsClosed(t, paths...)
	wantPathsOpen(t, pathsTo(h.web, "80", tailnetPeer4, tailnetPeer6)...)
}

// checkDockerUser checks what the manual says about the places for a rule.
func (h subnetRouter) checkDockerUser(t *testing.T) {
	const match = " -p tcp --dport 80 -j DROP"
	overLAN := []tcpPath{{h.client, harness.Host4 + ":8080"}, {h.web, harness.Client4 + ":80"}}
	overTailnet := []tcpPath{{h.tailnet, tailnetHost4 + ":8080"}, {h.web, tailnetPeer4 + ":80"}}
	all := slices.Concat(overLAN, overTailnet)
	wantPathsOpen(t, all...)

	h.addIptables(t, "iptables -I DOCKER-USER"+match)
	if h.order == belowDocker {
		wantPathsClosed(t, all...)
	} else {
		wantPathsClosed(t, overLAN...)
		wantPathsOpen(t, overTailnet...)
	}
	h.addIptables(t, "iptables -t mangle -I FORWARD"+match)
	wantPathsClosed(t, all...)
}

func (h subnetRouter) checkUnreachedDrop(t *testing.T) {
	path := tcpPath{h.tailnet, lanStation4 + ":80"}
	h.addIptables(t, "iptables -I DOCKER-USER -i tailscale0 -o wfs+ -j DROP")
	if h.order == aboveDocker {
		wantPathsOpen(t, path)
		remedy := doctorRemedies(t, h.Engine)["rule-unreached"]
		if remedy == "" {
			t.Fatal("doctor does not name the rule")
		}
		h.addIptables(t, remedy)
	}
	wantPathsClosed(t, path)
	wantRemedy(t, h.Engine, "rule-unreached", "")
}

// checkAppendedRules has a virtual machine, whose bridge the forwarding guard would admit too.
func (h subnetRouter) checkAppendedRules(t *testing.T) {
	guest := h.addDevice(t, "virbr0", true)
	h.Net(t, "ip6tables", "-P", "FORWARD", "ACCEPT") // Docker 20.10 has set DROP.
	h.peer.Net(t, "ip", "route", "replace", "fd05::/64", "dev", "tailscale0", "table", "52")
	toLAN := pathsTo(guest, "80", lanStation4, harness.Client6)
	overTailnet := []tcpPath{{h.tailnet, lanStation4 + ":80"}, {h.tailnet, "[fd05::2]:80"}}
	h.Allow(" -I FORWARD ", 0, harness.HookMoves, "the test changes FORWARD")
	h.Net(t, "iptables", "-P", "FORWARD", "ACCEPT")
	t.Cleanup(func() { h.Net(t, "iptables", "-P", "FORWARD", "DROP") })
	wantPathsOpen(t, slices.Concat(toLAN, overTailnet)...)

	for _, tables := range []string{"iptables", "ip6tables"} {
		h.addIptables(t, tables+" -A FORWARD -i virbr0 -j DROP")
		h.addIptables(t, tables+" -A FORWARD -i tailscale0 -j DROP")
	}
	h.CheckIdle(t) // The plugin has then seen the rules.
	h.Allow(" -I FORWARD ", 0, harness.HookMoves, "the test goes on to change FORWARD")
	wantPathsClosed(t, toLAN...)
	wantPathsOpen(t, overTailnet...)
}

func (h subnetRouter) checkRuleForOtherCard(t *testing.T) {
	paths := pathsTo(h.addDevice(t, "eth1", false), "80", lanStation4, lanStation6)
	h.Allow(" -I FORWARD ", 0, harness.HookMoves, "ip6tables begins to drop")
	h.types(t, ruleRouterPolicy)
	t.Cleanup(func() { h.Net(t, "ip6tables", "-P", "FORWARD", "ACCEPT") })
	wantPathsClosed(t, paths...)
	h.typesInBothFamilies(t, ruleForOtherCard)
	wantPathsOpen(t, paths...)
}

func (h subnetRouter) checkRulesAgainstVLAN(t *testing.T) {
	h.Serve(t, "tcp:7000")
	paths := []tcpPath{{h.lan, harness.Host4 + ":7000"}, {h.lan, harness.Host4 + ":8080"}}
	wantPathsOpen(t, paths...)
	for _, rule := range printedRulesWith(t, ruleAgainstVLAN) {
		h.addIptables(t, rule)
	}
	wantPathsClosed(t, paths...)
	wantPathsOpen(t, tcpPath{h.web, lanStation4 + ":80"})
}

func (h subnetRouter) checkNftablesForward(t *testing.T) {
	marked := slices.Concat(pathsTo(h.client, "8080", harness.Host4, harness.Host6), pathsTo(h.tailnet, "8080", tailnetHost4, tailnetHost6),
		pathsTo(h.web, "80", harness.Client4, harness.Client6, tailnetPeer4, tailnetPeer6))
	guarded := slices.Concat(pathsTo(h.client, "8081", harness.Host4, harness.Host6), pathsTo(h.tailnet, "8081", tailnetHost4, tailnetHost6))
	hostAccess := pathsTo(h.tailnet, "80", lanStation4, lanStation6)
	h.addNftables(t, "chain forward { type filter hook forward priority filter; policy drop; }")
	wantPathsClosed(t, marked...)

	h.types(t, nftRuleForMark)
	wantPathsOpen(t, marked...)
	wantPathsClosed(t, slices.Concat(guarded, hostAccess)...)

	h.types(t, nftRuleForPort)
	h.typesInBothFamilies(t, rulePastDockersPolicy)
	wantPathsOpen(t, guarded...)

	h.types(t, nftRuleForVPN)
	wantPathsOpen(t, hostAccess...)
}

// checkNftablesInput connects to [::1], which the plugin passes on.
func (h subnetRouter) checkNftablesInput(t *testing.T) {
	proxied := tcpPath{newVantage(t, h.Machine), "[::1]:8080"}
	h.addNftables(t, `chain input { type filter hook input priority filter; tcp flags syn drop; }`)
	h.Net(t, "nft", "insert rule inet filter input ct state established accept")
	wantPathsOpen(t, tcpPath{h.client, harness.Host4 + ":8080"}, tcpPath{h.tailnet, tailnetHost4 + ":8080"})
	wantPathsClosed(t, proxied)
	h.types(t, nftRuleForProxied)
	wantPathsOpen(t, proxied)
}

func TestManualsUFWRulesWorkBesideTailscale(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "in make test-all, see TestManualsRulesWorkBesideTailscale")
	for _, order := range chainOrders {
		t.Run(string(order), func(t *testing.T) {
			e := harness.NewEngine(t, nil)
			bootWithUFW(t, e)
			e.InstallPlugin(t, "engine.source="+e.Socket())
			h := newSubnetRouter(t, e, "-o", "dns=true", "-o", "discovery=mdns,ssdp,wol", "-o", "discovery_lan=lan0")
			h.placeChains(t, order)
			t.Run("broadcast", h.checkUFWRuleForBroadcast)
			t.Run("DNS", h.checkUFWRuleForDNS)
			t.Run("discovery", h.checkUFWRulesForDiscovery)
			t.Run("published ports", h.checkUFWRulesForPorts)
			t.Run("tailnet and host_firewall", h.checkRuleAgainstTailnet)
		})
	}
}

func (h subnetRouter) checkUFWRuleForBroadcast(t *testing.T) {
	const to = "198.51.100.255:7359"
	lacks(t, h.client.run(harness.Suite.Probe, "dial", "broadcast", to), "web")
	h.types(t, ufwRuleForBroadcast)
	await(t, func() string { return h.client.run(harness.Suite.Probe, "dial", "broadcast", to) }, "web")
}

func (h subnetRouter) checkUFWRuleForDNS(t *testing.T) {
	siteDNS(t, h.Engine)
	resolves(t, h.web.command, "www.site.test", shopGateway, "no answer")
	h.types(t, ufwRuleForDNS)
	resolves(t, h.web.command, "www.site.test", shopGateway, "192.0.2.7")
}

// checkUFWRulesForDiscovery asks for a unicast answer, and wakes a device. ufw admits multicast by default.
func (h subnetRouter) checkUFWRulesForDiscovery(t *testing.T) {
	heard := h.client.capture()
	h.client.avahi("printer", "Office _ipp._tcp 631")
	h.web.queryMDNS("_ipp._tcp.local.", "PTR", "Office")
	h.web.run(harness.Suite.Probe, "emit", "255.255.255.255:9"+magic("before"))
	answer, _ := harness.Output(h.web.command(harness.Suite.Probe, "mdns", "-legacy", "-wait", "1s", "eth0", "printer.local.", "A", harness.Client4)) // It must fail.
	lacks(t, answer, harness.Client4)

	h.types(t, ufwRuleForDiscovery)
	h.web.queryMDNS("printer.local.", "A", harness.Client4, "-legacy")
	h.web.run(harness.Suite.Probe, "emit", "255.255.255.255:9"+magic("second"))
	lacks(t, await(t, heard, "second"), "before")
}

func (h subnetRouter) checkUFWRulesForPorts(t *testing.T) {
	h.types(t, ufwRuleAgainstPort)
	wantPathsOpen(t, tcpPath{h.client, harness.Host4 + ":8080"})

	guarded := tcpPath{h.client, harness.Host4 + ":8081"}
	wantPathsClosed(t, guarded)
	h.types(t, ufwRuleForPort)
	wantPathsOpen(t, guarded)
	wantPathsClosed(t, tcpPath{h.client, "[" + harness.Host6 + "]:8081"}) // The rule names only the LAN's IPv4 subnet.
}

func TestManualsFirewalldRulesWorkBesideTailscale(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "in make test-all, see TestManualsRulesWorkBesideTailscale")
	for _, order := range chainOrders {
		t.Run(string(order), func(t *testing.T) {
			e := newFirewalldHost(t)
			installHost{e}.firewallCmd(t, "--zone=trusted", "--remove-interface=wfb+")
			installHost{e}.firewallCmd(t, "--permanent", "--zone=trusted", "--remove-interface=wfb+")
			h := newSubnetRouter(t, e)
			e.WeftNetwork(t, "site", "-o", "mode=routed", "--subnet", "10.44.0.0/24", "--ipv6", "--subnet", "fd44::/64")
			e.Run(t, "routed", "--network", "site", "--ip", "10.44.0.9", "--ip6", "fd44::9", "-p", "80")
			e.Run(t, "other", "--network", "guarded", "-p", "8082:81", harness.Image, "/probe", "serve", "tcp:81")
			typeBlock := func(text string) {
				e.Allow(" FORWARD ", 0, 2*harness.HookMoves, "a reload of firewalld flushes iptables")
				h.types(t, text)
				e.CheckIdle(t)
				h.restoreChains(t, order)
			}
			h.placeChains(t, order)

			outwards := pathsTo(h.web, "80", harness.Client4, harness.Client6, tailnetPeer4)
			wantPathsClosed(t, outwards...)
			typeBlock(firewalldZone)
			wantPathsOpen(t, outwards...)

			routed := pathsTo(h.client, "80", "10.44.0.9", "fd44::9")
			wantPathsClosed(t, routed...)
			typeBlock(firewalldPolicy)
			wantPathsOpen(t, routed...)

			otherPort := tcpPath{h.client, "[" + harness.Host6 + "]:8082"}
			h.Net(t, "ip6tables", "-P", "FORWARD", "ACCEPT") // Docker 20.10 has set DROP.
			wantPathsOpen(t, otherPort)
			typeBlock(firewalldDirectRules)
			wantPathsOpen(t, pathsTo(h.client, "8081", harness.Host4, harness.Host6)...)
			wantPathsClosed(t, otherPort)
			t.Run("tailnet and host_firewall", h.checkRuleAgainstTailnet)
		})
	}
}
