//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// explainSays waits until the output of weft explain, followed by its exit status, has all the texts. It returns the
// remedy.
func (e *engine) explainSays(t *testing.T, from, to string, want ...string) (do string) {
	t.Helper()
	waittest.For(t, "weft explain "+from+" "+to, func() error {
		out, err := e.explain(t, from, to)
		text := fmt.Sprint(out, err)
		for _, w := range want {
			if !strings.Contains(text, w) {
				return fmt.Errorf("no %q in: %s", w, text)
			}
		}
		_, do, _ = strings.Cut(out, "\nDo: ")
		return nil
	})
	return strings.TrimSpace(do)
}

// TestExplainResolvesNamesAsTheContainerDoes breaks the lookup of names, and applies the remedies that explain prints.
func TestExplainResolvesNamesAsTheContainerDoes(t *testing.T) {
	t.Parallel()
	h := newUFWHost(t)
	h.must(t, "plugin", "disable", pluginName)
	h.must(t, "plugin", "set", pluginName, "engine.source="+h.socket())
	h.must(t, "plugin", "enable", pluginName)
	h.siteDNS(t, "--local=/db/", "--host-record=lan.site.test,"+client4, "--address=/ads.site.test/0.0.0.0")
	t.Run("Compose changes the driver", h.checkComposeAliases)
	t.Run("ufw closes port 53", h.checkUFWBlocksDNS)
}

func (h ufwHost) checkComposeAliases(t *testing.T) {
	t.Helper()
	const project = `# Needs Compose 2.27.1 or later.
services:
  web: {image: %[1]q}
  db: {image: %[1]q}
networks:
  default: {driver: %[2]q}
`
	file := filepath.Join(t.TempDir(), "compose.yaml")
	up := func(driver string, flags ...string) {
		t.Helper()
		if err := os.WriteFile(file, fmt.Appendf(nil, project, image, driver), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := h.compose(file, "shop", append([]string{"up", "-d"}, flags...)...); err != nil {
			t.Fatal(err)
		}
	}
	up("bridge")
	h.explainSays(t, "web", "db:80", "reaches shop-db-1:80.\n<nil>")
	up(ours)
	if aliases := h.must(t, "inspect", "-f", "{{json .NetworkSettings.Networks.shop_default.Aliases}}", "shop-db-1"); strings.Contains(aliases, `"db"`) {
		note("%s: this Compose keeps aliases, so the test reconnects the container without them", t.Name())
		h.must(t, "network", "disconnect", "shop_default", "shop-db-1")
		h.must(t, "network", "connect", "shop_default", "shop-db-1")
	}
	resolves(t, h.commandsIn(t, "shop-web-1"), "db", "127.0.0.11", "NXDOMAIN")
	h.explainSays(t, "web", "db:80", "the name db does not resolve", "Do: docker compose up -d --force-recreate\nexit status 1")
	h.explainSays(t, "web", "shop-db-1:80", "reaches", "Note:", "--force-recreate\n<nil>")
	up(ours, "--force-recreate")
	h.explainSays(t, "web", "db:80", "reaches shop-db-1:80.\n<nil>")
	h.explainSays(t, "web", "db.shop_default:80", "reaches shop-db-1:80")
	h.explainSays(t, "web", "nobody:80", "no such container", "exit status 2")
	h.explainSays(t, "web", "nobody.site.test:80", "no such container", "exit status 2")
	h.explainSays(t, "web", "ads.site.test:80", "blocks the name", "exit status 1")
	h.must(t, "exec", "shop-web-1", "sh", "-c", "echo 192.0.2.7 db >>/etc/hosts")
	h.explainSays(t, "web", "db:80", "leads to 192.0.2.7", "extra_hosts")
}

func (h ufwHost) checkUFWBlocksDNS(t *testing.T) {
	t.Helper()
	const rule = "Do: ufw allow in on wfb+ to any port 53\n"
	h.lan.client.serve(t, "tcp:443")
	h.serve(t, "tcp:7000")
	h.oursNetwork(t, "named", "--subnet", "10.47.0.0/24", "--gateway", "10.47.0.1", "--ipv6", "--subnet", "fd47::/64", "--gateway", "fd47::1", "-o", "dns=true")
	h.oursNetwork(t, "cage", "-o", "egress_allow=lan.site.test")
	h.run(t, "app", "--network", "named", "--dns", "10.47.0.1")
	h.run(t, "agent", "--network", "cage", "--dns", vpnSite)
	h.run(t, "builtin")
	h.explainSays(t, "app", "lan.site.test:443", "app reaches")

	h.ufw(t, "ufw --force enable")
	h.explainSays(t, "app", "10.47.0.1:53/udp", "dropped by ufw", rule)
	h.explainSays(t, "app", "[fd47::1]:53", "dropped by ufw", rule)
	remedies := []string{
		h.explainSays(t, "app", "lan.site.test:443", "the name does not resolve", "dropped by ufw", rule),
		h.explainSays(t, "agent", vpnSite+":53/udp", "dropped by ufw", "port 4795", "port 4796"),
		h.explainSays(t, "builtin", "host:7000", "ufw allow in on docker0 to any port 7000 proto tcp"),
	}
	h.ufw(t, strings.Join(remedies, "\n"))
	resolves(t, h.commandsIn(t, "app"), "lan.site.test", "127.0.0.11", client4)
	h.explainSays(t, "app", "lan.site.test:443", "app reaches")
	h.explainSays(t, "agent", vpnSite+":443", "agent reaches")
	h.explainSays(t, "agent", "lan.site.test:443", "does not resolve", "egress_allow must list that too")
	h.explainSays(t, "builtin", "host:7000", "builtin reaches")
}

// TestFlowsResumeAfterWgQuickGatewayRestarts restarts an egress gateway under a ping and a UDP flow: first with the
// usual NAT rule, and then with the lines of the manual.
func TestFlowsResumeAfterWgQuickGatewayRestarts(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.vpnProvider(t)
	e.importWireGuardImage(t)
	page, err := os.ReadFile("../docs/egress.md")
	if err != nil {
		t.Fatal(err)
	}
	postUp := regexp.MustCompile(`(?m)^PostUp = .*`).FindAllString(string(page), -1)
	conf := filepath.Join(e.dir, "wg0.conf")
	provided, err := os.ReadFile(conf)
	if err != nil {
		t.Fatal(err)
	}
	configure := func(lines ...string) {
		t.Helper()
		text := strings.Replace(string(provided), "DNS = 10.64.0.1", strings.Join(lines, "\n"), 1)
		if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// The provider's WireGuard drops what is not masqueraded, so these counters see only flows that work.
	e.lan.client.net(t, "nft", `add counter ip count pings; add counter ip count datagrams
		add rule ip count in iifname "wgx*" icmp type echo-request ip length 128 counter name pings
		add rule ip count in iifname "wgx*" udp dport 7001 udp length > 8 counter name datagrams`)
	flowsArrive := func() {
		t.Helper()
		for _, counter := range []string{"pings", "datagrams"} {
			before := e.providerCount(t, counter)
			waittest.Until(t, counter+" in the tunnel", func() bool { return e.providerCount(t, counter) > before })
		}
	}

	configure(postUp[0])
	e.oursNetwork(t, "private", "-o", "egress=group:vpn")
	e.oursNetwork(t, "outside")
	e.must(t, "create", "--name", "vpn", "--network", "outside", "--stop-signal", "KILL", "--cap-add", "NET_ADMIN", "--device", "/dev/net/tun",
		"--sysctl", "net.ipv4.ip_forward=1", "--sysctl", "net.ipv4.conf.all.src_valid_mark=1", "--sysctl", "net.ipv4.conf.all.rp_filter=1",
		"-v", conf+":/wg0.conf:ro", "lscr.io/linuxserver/wireguard:latest", "sh", "-ec", "wg-quick up /wg0.conf; exec sleep 3600")
	e.must(t, "network", "connect", "--driver-opt", "group=vpn", "private", "vpn")
	e.must(t, "start", "vpn")
	e.run(t, "web", "--network", "private")
	e.explainSays(t, "web", vpnSite, "web reaches", "vpn sets no conntrack zone")
	e.must(t, "exec", "-d", "web", "sh", "-c", "ping -q -s 100 -i 0.02 "+vpnSite+" & sleep 3600 | /probe flow "+vpnSite+":7001")
	flowsArrive()

	// This line decides the race: it delays the NAT rule until a packet of each flow has been forwarded.
	const awaitFlows = `PreUp = nft 'add table ip t; add chain ip t c { type filter hook postrouting priority 0; }; ` +
		`add rule ip t c ct state new ip protocol icmp counter; add rule ip t c ct state new udp dport 7001 counter'; ` +
		`while [[ $(nft list table ip t) == *"packets 0 "* ]]; do sleep 0.02; done`
	configure(awaitFlows, postUp[0])
	e.must(t, "restart", "vpn")
	e.explainSays(t, "web", vpnSite+":7001/udp", "does not reach", "before the egress gateway vpn had its NAT rule")
	do := e.explainSays(t, "web", vpnSite, "does not reach", "--zone 1\nexit status 1")
	_, command, _ := strings.Cut(do, "): ")
	e.must(t, "exec", "vpn", "sh", "-ec", command)
	flowsArrive()

	configure(append(postUp, awaitFlows)...)
	e.must(t, "restart", "vpn")
	e.explainSays(t, "web", vpnSite, "through container vpn.\n<nil>")
	flowsArrive()
}

// checkExplainOfRemoteName checks explain for the container beta on another host, which only containers with the
// gateway as their DNS server find.
func (e *engine) checkExplainOfRemoteName(t *testing.T, other *engine, gateway string) {
	t.Helper()
	e.explainSays(t, "alpha", "beta:80", "alpha reaches beta:80")
	e.run(t, "plain", "--network", "blue")
	e.explainSays(t, "plain", "beta:80", "run plain with --dns "+gateway)
	// The hosts have no ssh, so the remote command prints what weft has answered there. Its verdict does not matter.
	answer, _ := other.inside("env", "DOCKER_HOST=unix://"+other.socket(), suite.weft, "explain", "host", "beta", "--json").Output()
	script := filepath.Join(e.dir, "remote")
	if err := os.WriteFile(script, fmt.Appendf(nil, "cat <<'E'\n%s\nE\n", answer), 0o600); err != nil {
		t.Fatal(err)
	}
	for from, want := range map[string]string{"alpha": "alpha reaches", "plain": "Do: run plain with --dns " + gateway} {
		waittest.For(t, want, func() error {
			out, _ := e.inside("env", "DOCKER_HOST=unix://"+e.socket(), suite.weft, "explain", from, "beta:80", "--remote", "sh "+script).CombinedOutput()
			if !strings.Contains(string(out), want) {
				return fmt.Errorf("weft explain --remote: %s", out)
			}
			return nil
		})
	}
	e.must(t, "rm", "-f", "plain")
}
