//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

const gluetunFile = "../examples/gluetun.yaml"

// gluetunSubstitute does what the example needs of gluetun: it closes the firewall, applies the user's rules, opens the
// tunnel tun0, and runs the command for a forwarded port. The provider forwards 40001 first, and then 40002.
const gluetunSubstitute = `
	iptables -P FORWARD DROP
	sh -e /iptables/post-rules.txt
	ip link add tun0 type wireguard || wireguard-go tun0
	echo "$WG_CONF" | grep -Ev '^(Address|DNS)' >/tun0.conf
	wg setconf tun0 /tun0.conf
	ip addr add 10.64.0.2 dev tun0
	ip link set tun0 up
	for port in 40001 40002; do
		eval "$(echo "$VPN_PORT_FORWARDING_UP_COMMAND" | sed "s/{{PORT}}/$port/g")"
	done
	ip route add default dev tun0 table 100
	ip rule add not iif lo table 100
	ip rule add table main suppress_prefixlength 0
	trap exit TERM
	sleep 3600 & wait`

// TestGluetunExampleForwardsProvidersPort runs examples/gluetun.yaml with a real tunnel, and a substitute for gluetun.
func TestGluetunExampleForwardsProvidersPort(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.Net(t, "ip", "route", "replace", vpnSite, "via", harness.Client4)
	e.InstallPlugin(t)
	vpnProvider(t, e)
	entrypoint, err := json.Marshal([]string{"sh", "-ec", gluetunSubstitute})
	if err != nil {
		t.Fatal(err)
	}
	e.Must(t, "import", "--change", "ENTRYPOINT "+string(entrypoint), wireGuardFiles(t), "qmcgaw/gluetun:v3")
	e.Must(t, "import", "--change", substituteImages["nginx:alpine"], harness.Suite.Image, "nginx:alpine")
	file := gluetunProject(t, e)
	if err := e.Compose(file, "example", "up", "-d"); err != nil {
		t.Fatal(err)
	}
	w := parity.NewWorld(t, e, harness.Driver)
	w.PIDs["web"] = e.ContainerPID(t, "example-web-1")
	w.Learn("site", vpnSite)
	if got := w.DialFrom("web", "tcp", "site:7000", "-wait", harness.Patience()); got != "client sees 10.64.0.2" {
		t.Fatalf("through the tunnel: %s\n%s", got, e.Must(t, "logs", "example-gluetun-1"))
	}
	provider := e.LAN.Client
	// The visitor needs a public address, as on the internet: web has no route to private ones.
	provider.Net(t, "ip", "route", "add", "10.64.0.2", "dev", "wgx"+provider.PID(), "src", vpnSite)
	e.Sees(t, provider, "10.64.0.2:40002", vpnSite)
	e.Sees(t, provider, harness.Host4+":8089", harness.Client4)
	for _, closed := range []string{"10.64.0.2:40001", "10.64.0.2:80"} {
		if out, _ := harness.Output(provider.InNet(harness.Suite.Probe, "dial", "tcp", closed)); !strings.Contains(out, `"err"`) {
			t.Errorf("the provider reaches %s: %s", closed, out)
		}
	}
	if n := providerCount(t, e, "past"); n > 0 {
		t.Errorf("%d packets went past the tunnel", n)
	}
	if err := e.Compose(file, "example", "down"); err != nil {
		t.Fatal(err)
	}
	e.CheckClean(t)
}

// gluetunProject copies the example to a directory with a gluetun.env, and returns the copy's path.
func gluetunProject(t *testing.T, e *harness.Engine) string {
	t.Helper()
	example, err := os.ReadFile(gluetunFile)
	if err != nil {
		t.Fatal(err)
	}
	conf, err := os.ReadFile(filepath.Join(e.Dir, "wg0.conf"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"compose.yaml": string(example), "gluetun.env": "WG_CONF='" + string(conf) + "'\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "compose.yaml")
}
