//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// ufwHost is a host with Debian's ufw, and a machine beyond the router of its LAN.
type ufwHost struct {
	*harness.Engine
	far *harness.Machine
}

func newUFWHost(t *testing.T) ufwHost {
	t.Helper()
	return newUFWHostWith(t, nil)
}

// newUFWHostWith takes additions to the engine's daemon.json, and the plugin's settings.
func newUFWHostWith(t *testing.T, config map[string]any, settings ...string) ufwHost {
	t.Helper()
	if _, err := exec.LookPath("ufw"); err != nil {
		t.Fatalf("needs ufw: %v", err)
	}
	h := ufwHost{harness.NewEngine(t, config), harness.NewMachine(t, "far", "")}
	h.InstallPlugin(t, settings...)
	router := h.LAN.Client
	router.Net(t, "ip", "link", "add", "wan0", "type", "veth", "peer", "name", "wan0", "netns", h.far.PID())
	router.Net(t, "sh", "-ec", `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		ip addr add 203.0.113.1/24 dev wan0; ip addr add 2001:db8:2::1/64 dev wan0 nodad; ip link set wan0 up`)
	h.far.Net(t, "sh", "-ec", `ip addr add 203.0.113.2/24 dev wan0; ip addr add 2001:db8:2::2/64 dev wan0 nodad; ip link set wan0 up
		ip route add default via 203.0.113.1; ip route add default via 2001:db8:2::1`)
	h.Net(t, "sh", "-ec", "ip route replace default via "+harness.Client4+"; ip route replace default via "+harness.Client6)
	if err := os.Symlink(harness.Suite.Weft, filepath.Join(h.Dir, "weft")); err != nil {
		t.Fatal(err)
	}
	h.copyDefaults(t)
	return h
}

// copyDefaults gives the host the files of a newly installed ufw.
func (h ufwHost) copyDefaults(t *testing.T) {
	t.Helper()
	h.Net(t, "sh", "-ec", `cp -a /etc/ufw "$0"; cp /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf "$0"
		sed 's/^DEFAULT_FORWARD_POLICY=.*/DEFAULT_FORWARD_POLICY="DROP"/' /etc/default/ufw >"$0/default"`, filepath.Join(h.Dir, "ufw"))
}

// ufw runs a script with this machine's ufw in the host's network. ufw writes files, so it gets directories of its own.
func (h ufwHost) ufw(t *testing.T, script string) {
	t.Helper()
	const mounts = `mount --bind "$0/default" /etc/default/ufw; mount --bind "$0" /etc/ufw; mount -t tmpfs none /run; `
	h.Net(t, "unshare", "--mount", "sh", "-ec", mounts+script, filepath.Join(h.Dir, "ufw"))
}

// sh runs a script on the host, as its administrator would.
func (h ufwHost) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := harness.Output(h.Inside("env", "DOCKER_HOST=unix://"+h.Socket(), "PATH="+h.Dir+":"+os.Getenv("PATH"), "sh", "-ec", script))
	if err != nil {
		t.Fatal(err, out)
	}
	return out
}

// remedy returns the command that doctor prints because of ufw, or "".
func (h ufwHost) remedy(t *testing.T) string {
	t.Helper()
	var d struct{ Findings []struct{ Code, Do string } }
	if out := h.sh(t, "weft doctor --json || true"); json.Unmarshal([]byte(out), &d) != nil { // The exit code may only report a missing kernel feature.
		t.Fatalf("weft doctor --json: %s", out)
	}
	for _, f := range d.Findings {
		if f.Code == "ufw-bypassed" {
			if out := h.sh(t, "weft doctor || true"); !strings.Contains(out, "\n  do: "+f.Do+"\n") {
				t.Errorf("weft doctor does not print %s:\n%s", f.Do, out)
			}
			return f.Do
		}
	}
	return ""
}

func (h ufwHost) silent(t *testing.T, when string) {
	t.Helper()
	if do := h.remedy(t); do != "" {
		t.Errorf("%s: doctor says %s", when, do)
	}
}

// open checks that a machine reaches web at port 8080, in both families.
func (h ufwHost) open(t *testing.T, from *harness.Machine) {
	t.Helper()
	h.Sees(t, from, harness.Host4+":8080", "web")
	h.Sees(t, from, "["+harness.Host6+"]:8080", "web")
}

// closed checks that the machine beyond the LAN does not reach port 8080.
func (h ufwHost) closed(t *testing.T) {
	t.Helper()
	var both sync.WaitGroup
	for _, to := range []string{harness.Host4 + ":8080", "[" + harness.Host6 + "]:8080"} {
		both.Go(func() {
			if out, err := harness.Output(h.far.InNet(harness.Suite.Probe, "dial", "-timeout", "1s", "tcp", to)); err != nil || !strings.Contains(out, `"err"`) {
				t.Errorf("%s from beyond the LAN: %s %v", to, out, err)
			}
		})
	}
	both.Wait()
}

// TestDoctorRemedyClosesPortsThatBypassUFW shows that ufw does not close a published port, and that the command that
// weft doctor suggests does.
func TestDoctorRemedyClosesPortsThatBypassUFW(t *testing.T) {
	t.Parallel()
	h := newUFWHost(t)
	h.WeftNetwork(t, "shop", "--subnet", net1, "--ipv6", "--subnet", net1v6, "-o", "deny=* -> db tcp 80")
	h.Run(t, "web", "--network", "shop", "-p", "8080:80", "-p", "5353:53/udp")
	h.Run(t, "api", "--network", "shop")
	h.Run(t, "db", "--network", "name=shop,driver-opt=group=db")

	h.ufw(t, "ufw deny 8080")
	h.silent(t, "ufw is inactive")
	h.ufw(t, "ufw --force enable")
	h.open(t, h.far)
	do := h.remedy(t)
	t.Log(do)
	if !strings.Contains(do, lan4+","+lan6+" -> *") {
		t.Fatalf("the command lacks the LAN's subnets: %q", do)
	}
	h.ufw(t, "ufw allow 8080; ufw deny 9090")
	h.silent(t, "ufw allows the port, and denies another")
	h.ufw(t, "ufw delete allow 8080")
	h.silent(t, "ufw has no rule for the port")
	h.ufw(t, "ufw allow from "+lan4+" to any port 8000:8100 proto tcp")
	if again := h.remedy(t); again != do {
		t.Errorf("ufw allows only the LAN: %q", again)
	}
	h.ufw(t, "ufw deny 8080")

	h.sh(t, do)
	h.silent(t, "after the command")
	h.closed(t)
	h.open(t, h.LAN.Client)
	h.open(t, h.Machine)
	for _, a := range h.Addresses(t, "web", "shop") {
		h.Dials(t, "api", a, "web")
	}
	dial := h.far.InNet(harness.Suite.Probe, "dial", "-wait", harness.Patience(), "udp", harness.Host4+":5353")
	if out, err := harness.Output(dial); err != nil || !strings.Contains(out, `"web"`) {
		t.Errorf("the port without a rule of ufw: %s %v", out, err)
	}
	if out := h.sh(t, "weft policy test api db tcp 80 || true"); !strings.Contains(out, "deny * -> db tcp 80") {
		t.Errorf("the network's own rule is gone: %s", out)
	}

	h.sh(t, `printf 'policy=closed\nallow any -> * tcp 80\n' | weft policy set shop -`)
	h.open(t, h.far)
	h.sh(t, h.remedy(t))
	h.closed(t)
	h.open(t, h.LAN.Client)

	h.sh(t, "echo policy=open | weft policy set shop -")
	h.ufw(t, "ufw disable")
	h.silent(t, "ufw was disabled")
}
