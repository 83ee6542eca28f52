//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// hostShell runs a shell script on a host, with the command weft as $weft. It returns both output streams.
func hostShell(t *testing.T, e *harness.Engine, script string) string {
	t.Helper()
	out, err := e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), "weft="+harness.Suite.Weft, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// doctorRemedies returns the remedies of `weft doctor` by their codes.
func doctorRemedies(t *testing.T, e *harness.Engine) map[string]string {
	t.Helper()
	out := hostShell(t, e, "$weft doctor --json || true")
	var report struct{ Findings []struct{ Code, Do string } }
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("weft doctor: %v\n%s", err, out)
	}
	remedies := map[string]string{}
	for _, f := range report.Findings {
		remedies[f.Code] = f.Do
	}
	return remedies
}

// wantRemedy checks the remedy of a finding. If want is empty, doctor must not report the code.
func wantRemedy(t *testing.T, e *harness.Engine, code, want string) {
	t.Helper()
	if got := doctorRemedies(t, e); got[code] != want {
		t.Errorf("remedy for %s: want %q, got %q", code, want, got)
	}
}

func wantLostEndpoints(t *testing.T, e *harness.Engine, want int) {
	t.Helper()
	out := hostShell(t, e, "$weft status endpoints --json || true")
	if got := strings.Count(out, `"lost"`); got != want {
		t.Errorf("%d endpoints are lost, want %d:\n%s", got, want, out)
	}
}

// A restart of the host's networking deletes its bridges, and creates them again.
func TestDoctorNamesContainersOfRecreatedParent(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	const createBridge = "ip link add br0 type bridge; ip link set lan0 master br0; ip link set br0 up"
	e.Net(t, "sh", "-ec", "ip addr flush lan0; "+createBridge)
	e.LAN.Client.Net(t, "ip", "addr", "add", "203.0.113.100/24", "dev", "lan0")
	e.WeftNetwork(t, "lan", "-o", "mode=macvlan", "-o", "parent=br0", "--subnet", "198.51.100.0/24")
	e.WeftNetwork(t, "ports", "-o", "bridge=br0", "--subnet", "203.0.113.0/24")
	e.Run(t, "early", "--network", "lan", "--ip", "198.51.100.190")
	e.KillPlugin(t)
	e.WaitPlugin(t)
	e.CheckIdle(t)
	e.Run(t, "web", "--network", "lan", "--ip", "198.51.100.191")
	e.Must(t, "run", "-d", "--name", "sidecar", "--network", "container:web", harness.Image, "/probe", "serve", "tcp:81")
	e.Run(t, "port", "--network", "ports", "--ip", "203.0.113.5")
	wantRemedy(t, e, "container-cut-off", "")
	wantLostEndpoints(t, e, 0)

	e.Allow("repair is not complete", 0, 4, "br0 is missing")
	e.Allow("repaired: ", 1, 2, "br0 has lost its port")
	e.Net(t, "ip", "link", "del", "br0")
	wantLostEndpoints(t, e, 2)
	wantRemedy(t, e, "container-cut-off", "first fix network lan, then: docker restart early web sidecar")
	e.Net(t, "sh", "-ec", createBridge)
	e.Sees(t, e.LAN.Client, "203.0.113.5:80", "port")
	wantLostEndpoints(t, e, 2)
	wantRemedy(t, e, "container-cut-off", "docker restart early web sidecar")
	hostShell(t, e, "! $weft doctor")

	e.Must(t, "restart", "early", "web", "sidecar")
	e.Sees(t, e.LAN.Client, "198.51.100.190:80", "early")
	e.Sees(t, e.LAN.Client, "198.51.100.191:80", "web")

	// A restart of its owner alone leaves a sidecar in the old network namespace.
	e.Must(t, "restart", "web")
	followDoctor(t, e, "container-cut-off", "sidecar")
	e.Sees(t, e.LAN.Client, "198.51.100.191:81", "web")
	wantRemedy(t, e, "container-cut-off", "")
	wantLostEndpoints(t, e, 0)
}

// After a power cut, containers can start before the host's DHCP client has written resolv.conf.
func TestDoctorNamesContainersWithoutResolver(t *testing.T) {
	if harness.Suite.Version.Major < 28 {
		t.Skip("this Docker falls back to public DNS servers")
	}
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	server := siteDNS(t, e, "--host-record=outside.site.test,"+harness.Client4)
	e.LAN.Client.Serve(t, "tcp:80")
	resolvConf := filepath.Join(e.Dir, "resolv.conf")
	writeResolvConf := func(text string) {
		if err := os.WriteFile(resolvConf, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	writeResolvConf("")
	hostShell(t, e, "mount --bind "+resolvConf+" /etc/resolv.conf")
	e.WeftNetwork(t, "open")
	e.WeftNetwork(t, "closed", "--internal")
	e.Run(t, "web", "--network", "open", "--restart", "always")
	e.Run(t, "own", "--network", "open", "--dns", server)
	e.Run(t, "db", "--network", "closed")
	wantRemedy(t, e, "host-resolver-missing", "once the host's /etc/resolv.conf has a nameserver: docker restart web")

	writeResolvConf("nameserver " + server + "\n")
	wantRemedy(t, e, "resolver-missing", "docker restart web")
	if out := hostShell(t, e, "! $weft explain web outside.site.test:80"); !strings.Contains(out, "docker restart web") {
		t.Errorf("weft explain does not advise a restart:\n%s", out)
	}
	e.Must(t, "restart", "web")
	e.Finds(t, "web", "outside.site.test")
	wantRemedy(t, e, "resolver-missing", "")

	recipe := harness.CodeBlock(t, "../docs/troubleshooting.md", `"dns"`)
	if err := json.Unmarshal([]byte(strings.ReplaceAll(recipe, "192.168.1.1", server)), &e.Config); err != nil {
		t.Fatal(err)
	}
	e.Stop(t)
	writeResolvConf("")
	e.Start(t)
	e.Finds(t, "web", "outside.site.test")
	wantRemedy(t, e, "host-resolver-missing", "")
}
