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
const vpnAppImage = `mkdir -p image/bin; cd image
	cp /bin/busybox bin
	for program in httpd ping wget; do ln -s busybox bin/$program; done
	echo '<h1>Welcome to nginx!</h1>' >index.html
	tar -c . | docker import --change 'CMD ["httpd","-f"]' --change 'STOPSIGNAL KILL' - nginx:alpine`

// TestVPNGuideCommandsWork follows the guide. The client's machine is the host's router, the provider and the internet,
// and counts the packets and DNS queries that arrive outside the tunnel.
func TestVPNGuideCommandsWork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to a VPN")
	if harness.Suite.Version.Major < 28 {
		t.Skip("the guide needs Compose 2.27.1, and this engine comes with an earlier one")
	}
	e, _ := newSwitchedHost(t)
	m := groupMember{composeProjectOn(t, e, "apps"), t}
	r := &pageReader{t: t, blocks: commandBlocks(t, vpnGuide)}
	vpnProvider(t, e)
	serveAddressEcho(t, e)
	importWireGuardImage(t, e)
	runScript(t, e, vpnAppImage)
	e.LAN.Client.Net(t, "nft", "add rule ip count in iifname lan0 meta l4proto { tcp, udp } th dport 53 counter name past")

	toTest := strings.NewReplacer("192.168.1.11", harness.Host4, "203.0.113.7", "10.64.0.2").Replace
	output := func(with string) string {
		return toTest(strings.TrimPrefix(harness.CodeBlock(t, vpnGuide, with), "text\n"))
	}
	prints := func(command, want string) {
		t.Helper()
		waittest.For(t, command, func() error {
			out, err := m.tries(command)
			if !strings.Contains(out, want) {
				return fmt.Errorf("want %q in:\n%s", want, out)
			}
			return err
		})
	}

	m.write(t, "wg0.conf", elaborateProviderFile(t, e))
	m.write(t, "compose.yaml", r.next("services:"))
	m.types(r.next("compose up"))
	prints(r.next("weft explain"), output("web reaches"))
	showAddress := r.next(addressEchoSite)
	prints(showAddress, output("203.0.113.7"))
	openPage := strings.Fields(toTest(r.next("curl")) + " --noproxy *")
	r.wantText(e.LAN.Client.Net(t, openPage...), output("Welcome"))
	prints("docker run --rm --network apps_private nginx:alpine wget -qO- http://web", output("Welcome"))

	stopAndProbe := r.next("stop vpn")
	wantBlocked := func(commands string) {
		t.Helper()
		out, _ := m.tries("set +e\n" + commands)
		for line := range strings.Lines(output("packet loss")) {
			r.wantText(out, line)
		}
		r.wantText(e.LAN.Client.Net(t, openPage...), output("Welcome"))
	}
	wantBlocked(stopAndProbe)
	m.types(r.next("start vpn"))
	prints(showAddress, output("203.0.113.7"))
	r.wantNoBlockLeft()
	wantNoWarningOfDoctor(t, e)

	// The tunnel also fails while its container runs, and a reader forgets an app's dns.
	wantBlocked(strings.Replace(stopAndProbe, "compose stop vpn", "exec vpn ip link set wg0 down", 1))
	out, _ := m.tries("docker run --rm --network apps_private nginx:alpine wget http://www.site.test")
	r.wantText(out, "bad address")
	if n := providerCount(t, e, "past"); n > 0 {
		t.Errorf("%d packets went past the tunnel", n)
	}

	// As a control, the query of a container on an ordinary network must be counted.
	control := e.Must(t, "run", "-d", "--network", "apps_outside", "nginx:alpine", "wget", "http://www.site.test")
	waittest.Until(t, "a DNS query outside the tunnel", func() bool { return providerCount(t, e, "past") > 0 })
	e.Must(t, "rm", "-f", control)
	m.types("docker compose down")
	e.CheckClean(t)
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
