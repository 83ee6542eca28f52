//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const vpnGuide = "../docs/guides/vpn.md"

// vpnAppImage builds the guide's app, because no registry is reachable. The real image has busybox's ping and wget too.
const vpnAppImage = `mkdir -p vpn-app-image/bin; cd vpn-app-image
	cp /bin/busybox bin
	for program in httpd ping wget; do ln -s busybox bin/$program; done
	echo '<h1>Welcome to nginx!</h1>' >index.html
	tar -c . | docker import --change 'CMD ["httpd","-f"]' --change 'STOPSIGNAL KILL' - nginx:alpine`

// withWireGuardFallback lets the guide's file work on a test machine whose kernel has no WireGuard. Unlike the real
// image, the stand-in has wireguard-go.
var withWireGuardFallback = strings.NewReplacer(
	"ip link add wg0 type wireguard", "ip link add wg0 type wireguard || wireguard-go wg0",
	"    cap_add:", "    devices: [/dev/net/tun]\n    cap_add:",
).Replace

// TestVPNGuideCommandsWork follows the guide. The client's machine is the host's router, the provider and the internet,
// and counts the packets and DNS queries that arrive outside the tunnel.
func TestVPNGuideCommandsWork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to a VPN")
	if harness.Suite.Version.Major < 28 {
		t.Skip("the guide needs Compose 2.27.1, and this engine comes with an earlier one")
	}
	e, _ := newSwitchedHost(t)
	r := newVPNReader(t, e)
	e.LAN.Client.Net(t, "nft", "add rule ip count in iifname lan0 meta l4proto { tcp, udp } th dport 53 counter name past")
	r.followsGuide()

	// The tunnel also fails while its container runs, and a reader forgets an app's dns.
	stopAndProbe := harness.CodeBlock(t, vpnGuide, "stop vpn")
	r.wantBlocked(strings.Replace(stopAndProbe, "compose stop vpn", "exec vpn ip link set wg0 down", 1))
	out, _ := r.tries("docker run --rm --network apps_private nginx:alpine wget http://www.site.test")
	r.page.wantText(out, "bad address")
	if n := providerCount(t, e, "past"); n > 0 {
		t.Errorf("%d packets went past the tunnel", n)
	}

	// As a control, the query of a container on an ordinary network must be counted.
	control := e.Must(t, "run", "-d", "--network", "apps_outside", "nginx:alpine", "wget", "http://www.site.test")
	waittest.Until(t, "a DNS query outside the tunnel", func() bool { return providerCount(t, e, "past") > 0 })
	e.Must(t, "rm", "-f", control)
	r.types("docker compose down")
	e.CheckClean(t)
}

// vpnReader follows the guide in the directory apps.
type vpnReader struct {
	groupMember
	page *pageReader
}

// newVPNReader starts the provider, and gives the host the guide's images.
func newVPNReader(t *testing.T, e *harness.Engine) vpnReader {
	t.Helper()
	vpnProvider(t, e)
	serveAddressEcho(t, e)
	importWireGuardImage(t, e)
	runScript(t, e, vpnAppImage)
	return vpnReader{
		groupMember: groupMember{composeProjectOn(t, e, "apps"), t},
		page:        &pageReader{t: t, blocks: commandBlocks(t, vpnGuide)},
	}
}

func (r vpnReader) followsGuide() {
	t := r.t
	t.Helper()
	r.write(t, "wg0.conf", elaborateProviderFile(t, r.e))
	r.write(t, "compose.yaml", withWireGuardFallback(r.page.next("services:")))
	r.types(r.page.next("compose up"))
	r.awaitsOutput(r.page.next("weft explain"), "media reaches")
	showAddress := r.page.next(addressEchoSite)
	r.awaitsOutput(showAddress, "203.0.113.7")
	r.page.next("curl")
	r.opensAppFromLAN()
	r.awaitsOutput("docker run --rm --network apps_private nginx:alpine wget -qO- http://media", "Welcome")

	r.wantBlocked(r.page.next("stop vpn"))
	r.types(r.page.next("start vpn"))
	r.awaitsOutput(showAddress, "203.0.113.7")
	r.page.next("PostUp") // TestFlowsResumeAfterWgQuickGatewayRestarts runs this block.
	r.page.wantNoBlockLeft()
	wantNoWarningOfDoctor(t, r.e)
}

// block returns the guide's block that has a text, with the test's addresses.
func (r vpnReader) block(with string) string {
	r.t.Helper()
	toTest := strings.NewReplacer("192.168.1.11", lanAddressOf(r.e), "203.0.113.7", "10.64.0.2")
	return toTest.Replace(strings.TrimPrefix(harness.CodeBlock(r.t, vpnGuide, with), "text\n"))
}

// awaitsOutput repeats a command until it prints the guide's block that has a text.
func (r vpnReader) awaitsOutput(command, with string) {
	r.t.Helper()
	want := r.block(with)
	waittest.For(r.t, command, func() error {
		out, err := r.tries(command)
		if !strings.Contains(out, want) {
			return fmt.Errorf("want %q in:\n%s", want, out)
		}
		return err
	})
}

func (r vpnReader) opensAppFromLAN() {
	r.t.Helper()
	request := strings.Fields(r.block("curl") + " --noproxy *")
	r.page.wantText(r.e.LAN.Client.Net(r.t, request...), r.block("Welcome"))
}

// wantBlocked checks that the guide's probes fail, while the app's page still opens.
func (r vpnReader) wantBlocked(commands string) {
	r.t.Helper()
	out, _ := r.tries("set +e\n" + commands)
	for line := range strings.Lines(r.block("packet loss")) {
		r.page.wantText(out, line)
	}
	r.opensAppFromLAN()
}

// elaborateProviderFile returns the provider's wg0.conf with IPv6, settings of wg-quick, a comment and CRLF line ends.
func elaborateProviderFile(t *testing.T, e *harness.Engine) string {
	t.Helper()
	plain, err := os.ReadFile(filepath.Join(e.Dir, "wg0.conf"))
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer(
		"10.64.0.2/32", "10.64.0.2/32,fd64::2/128\nMTU = 1420\nTable = auto\n# kill switch\nPostUp = false\nPreDown = false",
		"0.0.0.0/0", "0.0.0.0/0, ::/0\nPersistentKeepalive = 25",
	).Replace(string(plain))
	return strings.ReplaceAll(text, "\n", "\r\n")
}

// serveAddressEcho starts a web server at vpnSite that replies with its client's address.
func serveAddressEcho(t *testing.T, e *harness.Engine) {
	t.Helper()
	root := t.TempDir()
	writeLauncher(t, filepath.Join(root, "cgi-bin", "index.cgi"), []string{"printf", `'Content-Type: text/plain\r\n\r\n%s\n'`, "$REMOTE_ADDR"})
	startProviderDaemon(t, e, "busybox", "httpd", "-f", "-p", vpnSite+":80", "-h", root)
}
