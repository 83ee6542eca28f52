package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// TestDoctorReportsKilledPluginAndLeftovers examines a host on which the plugin works, then is killed while the firewall is
// reloaded, then is uninstalled.
func TestDoctorReportsKilledPluginAndLeftovers(t *testing.T) {
	t.Parallel()
	ns := netnstest.Enter(t)
	ns.Exec("sh", "-ec", `iptables-nft -P FORWARD DROP
		ip link add lan0 type bridge; ip addr add 192.0.2.1/24 dev lan0; ip link set lan0 up; ip route add default via 192.0.2.254`)
	p := servetest.StartHere(t)
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"n1","Options":{},"IPv4Data":[{"Pool":"10.7.0.0/24","Gateway":"10.7.0.1/24"}]}`)
	p.Must(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"n1","EndpointID":"e1","Interface":{"Address":"10.7.0.2/24"}}`)
	p.Must(t, "NetworkDriver.Join", `{"NetworkID":"n1","EndpointID":"e1","SandboxKey":"x"}`)
	socket := awaitAdminSocket(t, p)
	examine := func(flags ...string) (int, []health.Code) {
		t.Helper()
		code, out, errs := weftIn(t, ns, append([]string{"doctor", "--json", "--socket", socket}, flags...)...)
		var d doctor.Document
		if err := json.Unmarshal([]byte(out), &d); err != nil || errs != "" || d.Checked == "" {
			t.Fatalf("%v\n%s%s", err, out, errs)
		}
		var codes []health.Code
		for _, f := range d.Findings {
			// Ignore the findings about the test machine: its kernel, and the missing engine.
			if f.Code != health.KernelLacks && f.Code != health.EngineUnavailable {
				codes = append(codes, f.Code)
			}
		}
		return code, codes
	}
	if code, codes := examine(); code != 0 || codes != nil {
		t.Errorf("a healthy host: exit %d, %v", code, codes)
	}
	if code, codes := examine("--clean"); code != 1 || len(codes) < 2 {
		t.Errorf("not uninstalled: exit %d, %v", code, codes)
	}
	p.Kill()
	ns.Exec("sh", "-ec", "iptables-nft -F FORWARD; sysctl -qw net.ipv4.ip_forward=0")
	if code, codes := examine(); code != 1 || !slices.Equal(codes, []health.Code{health.PluginDown, health.ForwardClosed, health.ForwardingOff}) {
		t.Errorf("exit %d, %v", code, codes)
	}
	code, out, errs := weftIn(t, ns, "doctor", "--socket", socket)
	if code != 1 || errs != "" || !strings.HasPrefix(out, "WARNING: Docker does not answer (") ||
		!strings.Contains(out, "\n\nERROR: no plugin answers (") || !strings.Contains(out, "\n3 errors, 1 warning") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	if code, out, errs := weftIn(t, ns, "uninstall"); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	if code, codes := examine("--clean"); code != 0 || codes != nil {
		t.Errorf("uninstalled: exit %d, %v", code, codes)
	}
}

// Without root, doctor would wrongly report that nothing works.
func TestDoctorNeedsRoot(t *testing.T) {
	code, out, errs := weft(t, "doctor")
	if code != 1 || out != "" || errs != "weft: doctor: only root sees the plugin and the firewall; run this as root\n" {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}
