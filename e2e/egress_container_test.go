//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	vpnFile = "../examples/vpn.yaml"
	// vpnSite is an address of the client's machine, which is the VPN's other end and the internet.
	vpnSite = "1.1.1.1"
	// addressEchoSite is the guide's site that prints its client's address. The provider resolves it to vpnSite.
	addressEchoSite = "icanhazip.com"
)

// importWireGuardImage builds the substitute for the example's image from this machine's programs.
func importWireGuardImage(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Must(t, "import", wireGuardFiles(t), "lscr.io/linuxserver/wireguard:latest")
}

// wireGuardFiles returns an archive with the files of an image that has wg, iproute2 and iptables.
func wireGuardFiles(t *testing.T) string {
	t.Helper()
	const script = `
		mkdir "$1/root"; cd "$1/root"; tar xf "$2"; rm bin/sh bin/ip
		for n in grep sed cat readlink sort stat; do ln -s busybox bin/$n; done
		set -- /usr/lib/*/xtables/lib*_standard.so /usr/lib/*/xtables/libxt_conntrack.so \
			/usr/lib/*/xtables/libxt_CT.so /usr/lib/*/xtables/lib[ix]*t_MASQUERADE.so \
			/usr/lib/*/xtables/lib[ix]*t_DNAT.so /usr/lib/*/xtables/libxt_tcp.so /usr/lib/*/xtables/libxt_udp.so
		cp -L --parents "$@" .
		cp "$(command -v wg-quick)" bin; cp /bin/true bin/sysctl # Docker mounts /proc/sys read-only
		for n in sh bash ip iptables nft wg wireguard-go; do p=$(command -v $n); cp -L $p bin/$n; set -- "$@" $p; done
		cp -L --parents $(ldd "$@" | grep -o '/[^ ]* (' | tr -d '(' | sort -u) .
		tar cf ../image.tar .`
	dir := t.TempDir()
	if _, err := harness.Output(exec.Command("sh", "-ec", script, "sh", dir, harness.Suite.Image)); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "image.tar")
}

// vpnProvider makes the client's machine the other end of the tunnel, and writes the wg0.conf that it hands out. It
// counts the packets to vpnSite that come through the tunnel, and those that do not.
func vpnProvider(t *testing.T, e *harness.Engine) {
	t.Helper()
	const script = `
		cd "$1"; umask 077; wg genkey >provider.key; wg genkey >customer.key
		ip addr add $3/32 dev lo
		wg set $4 listen-port 51820 private-key provider.key peer $(wg pubkey <customer.key) allowed-ips 10.64.0.2
		ip addr add 10.64.0.1/24 dev $4; ip link set $4 up
		printf '[Interface]\nPrivateKey = %s\nAddress = 10.64.0.2/32\nDNS = 10.64.0.1\n[Peer]\nPublicKey = %s\nAllowedIPs = 0.0.0.0/0\nEndpoint = %s:51820\n' \
			$(cat customer.key) $(wg pubkey <provider.key) $2 >wg0.conf
		nft "add table ip count; add counter ip count tunneled; add counter ip count past; add chain ip count in { type filter hook prerouting priority 0; }
			add rule ip count in iifname $4 ip daddr $3 counter name tunneled; add rule ip count in iifname lan0 ip daddr $3 counter name past"`
	// The name must be unique, because wireguard-go's control socket is shared by all namespaces.
	c, name := e.LAN.Client, "wgx"+e.LAN.Client.PID()
	socket := "/var/run/wireguard/" + name + ".sock"
	t.Cleanup(func() { _ = os.Remove(socket) })
	startProviderDaemon(t, e, "wireguard-go", "-f", name)
	// wg must not run any earlier. It deletes a socket that does not listen yet, and wireguard-go then exits.
	waittest.For(t, "wireguard-go listens on its control socket", func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "unix", socket)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	c.Net(t, "sh", "-ec", script, "sh", e.Dir, harness.Client4, vpnSite, name)
	program := filepath.Join(e.Dir, "dnsmasq-vpn") // run a copy of dnsmasq, because AppArmor confines the original path
	c.Net(t, "sh", "-c", `cp "$(command -v dnsmasq)" "$0"`, program)
	startProviderDaemon(t, e, program, "--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--group=root", "--pid-file=",
		"--no-resolv", "--no-hosts", "--address=/site.test/"+addressEchoSite+"/"+vpnSite,
		"--local=/test/"+addressEchoSite+"/", "--interface="+name)
	c.Serve(t, "tcp:7000")
}

// startProviderDaemon runs a program on the provider's machine until the test ends.
func startProviderDaemon(t *testing.T, e *harness.Engine, args ...string) {
	t.Helper()
	cmd := e.LAN.Client.InNet(args...)
	output := waittest.Output(t)
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { harness.KillProcess(cmd) })
}

// providerCount returns the value of one of the provider's counters.
func providerCount(t *testing.T, e *harness.Engine, name string) int {
	t.Helper()
	m := regexp.MustCompile(`packets (\d+)`).FindStringSubmatch(e.LAN.Client.Net(t, "nft", "list", "counter", "ip", "count", name))
	n, err := strconv.Atoi(m[1])
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// explain runs weft explain on the host.
func explain(tb testing.TB, e *harness.Engine, from, to string) (string, error) {
	tb.Helper()
	c := e.Inside(harness.Suite.Weft, "explain", "--socket", filepath.Join(e.State(tb), "admin.sock"), from, to)
	c.Env = append(harness.HostEnv(), "DOCKER_HOST=unix://"+e.Socket())
	out, err := c.CombinedOutput()
	return string(out), err
}

// TestVPNExampleLeaksNothingOutsideTunnel runs examples/vpn.yaml with a real tunnel, and then causes faults under a
// container that never stops sending. The package driver has a test with many more faults.
//
//tier:older-engines egress=container:NAME is refused
//tier:essential nothing bypasses a VPN
func TestVPNExampleLeaksNothingOutsideTunnel(t *testing.T) {
	t.Parallel()
	const vpn, web = "example-vpn-1", "example-web-1"
	e := harness.NewEngine(t, nil)
	route := func() { e.Net(t, "ip", "route", "replace", vpnSite, "via", harness.Client4) }
	route()
	e.InstallPlugin(t, fmt.Sprint(dnsRouteSetting, "=", mayWithholdDNS()))
	vpnProvider(t, e)
	importWireGuardImage(t, e)
	e.Must(t, "import", "--change", substituteImages["nginx:alpine"], harness.Suite.Image, "nginx:alpine")
	if err := e.Compose(vpnFile, "example", "up", "-d"); err != nil {
		t.Fatal(err)
	}
	e.Must(t, "run", "-d", "--name", "pinger", "--restart", "always", "--network", "example_private", "nginx:alpine",
		"sh", "-c", "trap exit TERM; while sleep 0.01; do ping -q -i 0.01 "+vpnSite+"; done & wait")
	flows := func(when string) {
		t.Helper()
		before := providerCount(t, e, "tunneled")
		waittest.For(t, "traffic in the tunnel "+when, func() error {
			if providerCount(t, e, "tunneled") == before {
				out, err := explain(t, e, "pinger", vpnSite)
				return fmt.Errorf("none: %s %w", out, err)
			}
			return nil
		})
		if n := providerCount(t, e, "past"); n > 0 {
			t.Fatalf("%s: %d packets went past the tunnel", when, n)
		}
	}
	explains := func(to string, want ...string) {
		t.Helper()
		out, err := explain(t, e, web, to)
		for _, w := range want {
			if text := fmt.Sprint(out, err); !strings.Contains(text, w) {
				t.Errorf("weft explain does not say %q: %s", w, text)
			}
		}
	}
	inVPN := func(args ...string) { t.Helper(); e.Must(t, append([]string{"exec", vpn}, args...)...) }

	flows("at first")
	w := parity.NewWorld(t, e, harness.Driver)
	w.PIDs["web"] = e.ContainerPID(t, web)
	if got := w.DialFrom("web", "tcp", "name/www.site.test:7000", "-wait", harness.Patience()); got != "client sees 10.64.0.2" {
		t.Errorf("by name: %s", got)
	}
	e.Sees(t, e.LAN.Client, harness.Host4+":8096", harness.Client4)
	explains(vpnSite, "reaches "+vpnSite+", through container "+vpn)
	explains("www.site.test:7000", "reaches www.site.test:7000, through container "+vpn+".\n<nil>")
	inVPN("iptables", "-I", "FORWARD", "-j", "DROP")
	explains(vpnSite, vpn+", the egress gateway of network example_private, does not forward", "chain FORWARD")
	e.Must(t, "stop", vpn)
	explains(vpnSite, "no such container runs on it")
	explains("www.site.test:80", "the name does not resolve", "no such container runs on it")
	explains("host:22", "by design")
	if mayWithholdDNS() { // The default route leads there too.
		explains("192.168.77.50", "no such container runs on it")
	} else {
		explains("192.168.77.50", "private addresses")
	}
	out, err := harness.Output(e.Inside(harness.Suite.Weft, "status", "--socket", filepath.Join(e.State(t), "admin.sock")))
	if !strings.Contains(out, "no container of group vpn runs") {
		t.Errorf("weft status does not miss the egress gateway: %s %v", out, err)
	}
	e.Sees(t, e.LAN.Client, harness.Host4+":8096", harness.Client4)

	// This container may get the previous address of the VPN container.
	old := e.Must(t, "run", "-d", "--network", "example_private", "nginx:alpine")
	if err := e.Compose(vpnFile, "example", "up", "-d", "--force-recreate", "vpn"); err != nil {
		t.Fatal(err)
	}
	flows("recreated")
	e.Must(t, "network", "disconnect", "example_private", vpn)
	e.Must(t, "network", "connect", "--driver-opt", "group=vpn", "example_private", vpn)
	flows("connected by hand")
	e.Must(t, "rm", "-f", old)
	err = e.TryRun("second", "--network", "name=example_private,driver-opt=group=vpn")
	if err == nil || !strings.Contains(err.Error(), "already has an egress gateway") {
		t.Errorf("a second egress gateway: %v", err)
	}
	_, _ = e.Docker("rm", "-f", "second")

	e.Allow("", 0, 200, "the firewall is flushed and the plugin killed")
	e.Net(t, "nft", "flush", "ruleset")
	e.KillPlugin(t)
	e.WaitPlugin(t)
	flows("killed")
	e.CheckIdle(t)

	e.CutPower(t, route)
	e.WaitPlugin(t)
	waittest.For(t, "the pinger runs", func() error {
		_, err := e.Docker("exec", "pinger", "sleep", "0.3")
		return err
	})
	e.Must(t, "start", vpn)
	flows("rebooted")

	// As a control, remove weft's rules: the provider must then count packets outside the tunnel.
	pid := e.PluginPID(t)
	e.Allow("", 0, 200, "the rules are deleted")
	_, _ = harness.Output(e.Signal("STOP", pid))
	e.Net(t, "sh", "-ec", "nft flush ruleset; ip rule del priority 999; ip rule del priority 999")
	waittest.For(t, "packets past the tunnel", func() error {
		if providerCount(t, e, "past") == 0 {
			return fmt.Errorf("none to %s", vpnSite)
		}
		return nil
	})
	_, _ = harness.Output(e.Signal("CONT", pid))
	waittest.For(t, "the rules are back", func() error {
		_, err := harness.Output(e.InNet("sh", "-c", "ip rule | grep -q unreachable"))
		return err
	})

	_, err = e.Docker("network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "-o", "egress=container:vpn", "named")
	if err == nil { // Engine 28 creates the network just as engine 29 does, so weft can refuse only when a container starts.
		err = e.TryRun("named", "--network", "named")
	}
	if harness.Suite.Version.Major < 29 && (err == nil || !strings.Contains(err.Error(), "egress=group:vpn")) {
		t.Errorf("an egress gateway by name: %v", err)
	}
}
