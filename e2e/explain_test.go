//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// explainSays waits until the output of weft explain, followed by its exit status, has all the texts. It returns the
// remedy.
func explainSays(t *testing.T, e *harness.Engine, from, to string, want ...string) (do string) {
	t.Helper()
	waittest.For(t, "weft explain "+from+" "+to, func() error {
		out, err := explain(t, e, from, to)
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
	h.Must(t, "plugin", "disable", harness.PluginName)
	h.Must(t, "plugin", "set", harness.PluginName, "engine.source="+h.Socket())
	h.Must(t, "plugin", "enable", harness.PluginName)
	siteDNS(t, h.Engine, "--local=/db/", "--host-record=lan.site.test,"+harness.Client4, "--address=/ads.site.test/0.0.0.0")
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
	file := filepath.Join(h.Dir, "compose.yaml") // weft on the host reads it too.
	up := func(driver string, flags ...string) {
		t.Helper()
		if err := os.WriteFile(file, fmt.Appendf(nil, project, harness.Image, driver), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := h.Compose(file, "shop", append([]string{"up", "-d"}, flags...)...); err != nil {
			t.Fatal(err)
		}
	}
	up("bridge")
	explainSays(t, h.Engine, "web", "db:80", "reaches shop-db-1:80.\n<nil>")
	up(harness.Driver)
	if aliases := h.Must(t, "inspect", "-f", "{{json .NetworkSettings.Networks.shop_default.Aliases}}", "shop-db-1"); strings.Contains(aliases, `"db"`) {
		harness.Note("%s: this Compose keeps aliases, so the test reconnects the container without them", t.Name())
		h.Must(t, "network", "disconnect", "shop_default", "shop-db-1")
		h.Must(t, "network", "connect", "shop_default", "shop-db-1")
	}
	resolves(t, commandsIn(t, h.Engine, "shop-web-1"), "db", "127.0.0.11", "NXDOMAIN")
	explainSays(t, h.Engine, "web", "db:80", "the name db does not resolve", " -p shop up -d --force-recreate\nexit status 1")
	explainSays(t, h.Engine, "web", "shop-db-1:80", "reaches", "Note:", "--force-recreate\n<nil>")
	up(harness.Driver, "--force-recreate")
	explainSays(t, h.Engine, "web", "db:80", "reaches shop-db-1:80.\n<nil>")
	explainSays(t, h.Engine, "web", "db.shop_default:80", "reaches shop-db-1:80")
	explainSays(t, h.Engine, "web", "nobody:80", "no such container", "exit status 2")
	explainSays(t, h.Engine, "web", "nobody.site.test:80", "no such container", "exit status 2")
	explainSays(t, h.Engine, "web", "ads.site.test:80", "blocks the name", "exit status 1")
	h.Must(t, "exec", "shop-web-1", "sh", "-c", "echo 192.0.2.7 db >>/etc/hosts")
	explainSays(t, h.Engine, "web", "db:80", "leads to 192.0.2.7", "extra_hosts")
}

func (h ufwHost) checkUFWBlocksDNS(t *testing.T) {
	t.Helper()
	const rule = "whatever their addresses: ufw allow in on wfb+ to any port 53\n"
	h.LAN.Client.Serve(t, "tcp:443")
	h.Serve(t, "tcp:7000")
	h.WeftNetwork(t, "named", "--subnet", "10.47.0.0/24", "--gateway", "10.47.0.1", "--ipv6", "--subnet", "fd47::/64", "--gateway", "fd47::1", "-o", "dns=true")
	h.WeftNetwork(t, "cage", "-o", "egress_allow=lan.site.test")
	h.Run(t, "app", "--network", "named", "--dns", "10.47.0.1")
	h.Run(t, "agent", "--network", "cage", "--dns", vpnSite)
	h.Run(t, "builtin")
	explainSays(t, h.Engine, "app", "lan.site.test:443", "app reaches")

	h.ufw(t, "ufw --force enable")
	explainSays(t, h.Engine, "app", "10.47.0.1:53/udp", "dropped by ufw", rule)
	explainSays(t, h.Engine, "app", "[fd47::1]:53", "dropped by ufw", rule)
	remedies := []string{
		explainSays(t, h.Engine, "app", "lan.site.test:443", "the name does not resolve", "dropped by ufw", rule),
		explainSays(t, h.Engine, "agent", vpnSite+":53/udp", "dropped by ufw", "port 4795", "port 4796"),
		explainSays(t, h.Engine, "builtin", "host:7000", "ufw allow in on docker0 to any port 7000 proto tcp"),
	}
	for _, advice := range remedies {
		h.ufw(t, remedy.Commands(advice)[0])
	}
	resolves(t, commandsIn(t, h.Engine, "app"), "lan.site.test", "127.0.0.11", harness.Client4)
	explainSays(t, h.Engine, "app", "lan.site.test:443", "app reaches")
	explainSays(t, h.Engine, "agent", vpnSite+":443", "agent reaches")
	explainSays(t, h.Engine, "agent", "lan.site.test:443", "does not resolve", "egress_allow must list that too")
	explainSays(t, h.Engine, "builtin", "host:7000", "builtin reaches")
}

// TestFlowsResumeAfterWgQuickGatewayRestarts restarts an egress gateway under a ping and a UDP flow: first with the
// usual NAT rule, and then with the lines of the manual.
func TestFlowsResumeAfterWgQuickGatewayRestarts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "restarts of a tunnel; in make test-all, see TestVPNExampleLeaksNothingOutsideTunnel")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	vpnProvider(t, e)
	importWireGuardImage(t, e)
	page, err := os.ReadFile(vpnGuide)
	if err != nil {
		t.Fatal(err)
	}
	postUp := regexp.MustCompile(`(?m)^PostUp = .*`).FindAllString(string(page), -1)
	conf := filepath.Join(e.Dir, "wg0.conf")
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
	e.LAN.Client.Net(t, "nft", `add counter ip count pings; add counter ip count datagrams
		add rule ip count in iifname "wgx*" icmp type echo-request ip length 128 counter name pings
		add rule ip count in iifname "wgx*" udp dport 7001 udp length > 8 counter name datagrams`)
	flowsArrive := func() {
		t.Helper()
		for _, counter := range []string{"pings", "datagrams"} {
			before := providerCount(t, e, counter)
			waittest.Until(t, counter+" in the tunnel", func() bool { return providerCount(t, e, counter) > before })
		}
	}

	configure(postUp[0])
	e.WeftNetwork(t, "private", "-o", "egress=group:vpn")
	e.WeftNetwork(t, "outside")
	e.Must(t, "create", "--name", "vpn", "--network", "outside", "--stop-signal", "KILL", "--cap-add", "NET_ADMIN", "--device", "/dev/net/tun",
		"--sysctl", "net.ipv4.ip_forward=1", "--sysctl", "net.ipv4.conf.all.src_valid_mark=1", "--sysctl", "net.ipv4.conf.all.rp_filter=1",
		"-v", conf+":/wg0.conf:ro", "lscr.io/linuxserver/wireguard:latest", "sh", "-ec", "wg-quick up /wg0.conf; exec sleep 3600")
	e.Must(t, "network", "connect", "--driver-opt", "group=vpn", "private", "vpn")
	e.Must(t, "start", "vpn")
	e.Run(t, "web", "--network", "private")
	explainSays(t, e, "web", vpnSite, "web reaches", "vpn sets no conntrack zone")
	e.Must(t, "exec", "-d", "web", "sh", "-c", "ping -q -s 100 -i 0.02 "+vpnSite+" & sleep 3600 | /probe flow "+vpnSite+":7001")
	flowsArrive()

	// This line decides the race: it delays the NAT rule until a packet of each flow has been forwarded.
	const awaitFlows = `PreUp = nft 'add table ip t; add chain ip t c { type filter hook postrouting priority 0; }; ` +
		`add rule ip t c ct state new ip protocol icmp counter; add rule ip t c ct state new udp dport 7001 counter'; ` +
		`while [[ $(nft list table ip t) == *"packets 0 "* ]]; do sleep 0.02; done`
	configure(awaitFlows, postUp[0])
	e.Must(t, "restart", "vpn")
	explainSays(t, e, "web", vpnSite+":7001/udp", "does not reach", "before the egress gateway vpn had its NAT rule")
	do := explainSays(t, e, "web", vpnSite, "does not reach", "--zone 1\nexit status 1")
	hostShell(t, e, remedy.Commands(do)[0])
	flowsArrive()

	configure(append(postUp, awaitFlows)...)
	e.Must(t, "restart", "vpn")
	explainSays(t, e, "web", vpnSite, "through container vpn.\n<nil>")
	flowsArrive()
}

// checkExplainOfRemoteName checks explain for the container beta on another host, which only containers with the
// gateway as their DNS server find.
func checkExplainOfRemoteName(t *testing.T, e *harness.Engine, other *harness.Engine, gateway string) {
	t.Helper()
	explainSays(t, e, "alpha", "beta:80", "alpha reaches beta:80")
	e.Run(t, "plain", "--network", "blue")
	explainSays(t, e, "plain", "beta:80", "run plain with --dns "+gateway)
	// The hosts have no ssh, so the remote command prints what weft has answered there. Its verdict does not matter.
	answer, _ := other.Inside("env", "DOCKER_HOST=unix://"+other.Socket(), harness.Suite.Weft, "explain", "host", "beta", "--json").Output()
	script := filepath.Join(e.Dir, "remote")
	if err := os.WriteFile(script, fmt.Appendf(nil, "cat <<'E'\n%s\nE\n", answer), 0o600); err != nil {
		t.Fatal(err)
	}
	for from, want := range map[string]string{"alpha": "alpha reaches", "plain": "Do: run plain with --dns " + gateway} {
		waittest.For(t, want, func() error {
			out, _ := e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "explain", from, "beta:80", "--remote", "sh "+script).CombinedOutput()
			if !strings.Contains(string(out), want) {
				return fmt.Errorf("weft explain --remote: %s", out)
			}
			return nil
		})
	}
	e.Must(t, "rm", "-f", "plain")
}
