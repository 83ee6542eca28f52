//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestUFWDecidesAboutPortsWithHostFirewall has an engine that leaves the firewall alone, and ufw with its defaults.
func TestUFWDecidesAboutPortsWithHostFirewall(t *testing.T) {
	t.Parallel()
	h := newUFWHostWith(t, map[string]any{"iptables": false, "ip6tables": false}, "HOST_FIREWALL=true")
	h.WeftNetwork(t, "shop", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	h.WeftNetwork(t, "plain", "--subnet", net2, "-o", "host_firewall=false")
	h.Run(t, "web", "--network", "shop", "-p", "8080:80")
	h.Run(t, "bypass", "--network", "plain", "-p", "8081:80")
	h.Run(t, "builtin", "-p", "8082:80")
	dial := func(port string) string {
		out, _ := harness.Output(h.far.InNet(harness.Suite.Probe, "dial", "-timeout", "1s", "tcp", harness.Host4+":"+port)) // The output has the error.
		return out
	}
	wantFinding := func(t *testing.T, want string) {
		t.Helper()
		waittest.For(t, "doctor finds "+want, func() error { // weft may still be moving its rule in FORWARD.
			var d struct {
				Findings []struct{ Code, Subject string }
			}
			if out := h.sh(t, "weft doctor --json || true"); json.Unmarshal([]byte(out), &d) != nil {
				return fmt.Errorf("weft doctor --json: %s", out)
			}
			var got []string
			for _, f := range d.Findings {
				switch f.Code {
				case "firewall-open", "firewall-bypassed", "ufw-bypassed", "forward-closed":
					got = append(got, f.Code+" "+f.Subject)
				}
			}
			if strings.Join(got, ", ") != want {
				return fmt.Errorf("it finds %q", got)
			}
			return nil
		})
	}

	t.Run("without a firewall, all ports are open", func(t *testing.T) {
		h.open(t, h.far)
		h.Sees(t, h.far, harness.Host4+":8082", "builtin")
		wantFinding(t, "firewall-open network shop")
		if out := h.sh(t, "weft status"); strings.Count(out, "host_firewall") != 1 {
			t.Errorf("weft status does not show the option once:\n%s", out)
		}
	})

	h.Allow(" -I FORWARD ", 0, harness.HookMoves, "a repair may run just when ufw starts")
	h.ufw(t, "ufw --force enable")
	waittest.Until(t, "ip6tables has weft's rule", func() bool { return strings.Contains(h.Net(t, "ip6tables", "-S", "FORWARD"), "weft") })

	t.Run("ufw closes the port like that of the built-in driver", func(t *testing.T) {
		h.Sees(t, h.far, harness.Host4+":8081", "bypass")
		h.closed(t)
		if out := dial("8082"); !strings.Contains(out, `"err"`) {
			t.Errorf("the built-in driver's port: %s", out)
		}
		wantFinding(t, "firewall-bypassed network plain")
	})

	t.Run("the host and outgoing connections need no rule", func(t *testing.T) {
		h.open(t, h.Machine)
		h.LAN.Client.Serve(t, "tcp:80", "udp:53")
		h.Dials(t, "web", harness.Client4, "client")
		h.Dials(t, "web", harness.Client6, "client")
	})

	t.Run("the rule that explain prints opens the port", func(t *testing.T) {
		const rule = "ufw route allow from 203.0.113.2 to any port 80 proto tcp"
		waittest.For(t, "explain prints the rule", func() error {
			var client sync.WaitGroup
			defer client.Wait()
			done := make(chan struct{})
			defer close(done)
			client.Go(func() {
				for {
					select {
					case <-done:
						return
					default:
						dial("8080")
					}
				}
			})
			if out := h.sh(t, "weft explain 203.0.113.2 "+harness.Host4+":8080 || true"); !strings.Contains(out, rule) || !strings.Contains(out, "host_firewall=true") {
				return fmt.Errorf("it says %s", out)
			}
			return nil
		})
		h.ufw(t, rule+"; ufw route allow proto tcp from 2001:db8:2::2 to any port 80")
		h.open(t, h.far)
	})
}

// TestFirstUFWEnableLeavesPortsOpen has an engine that does not use iptables: Docker 29 with its nftables backend, or an
// earlier one that leaves the firewall alone. So ufw creates the chain FORWARD, with the policy DROP.
func TestFirstUFWEnableLeavesPortsOpen(t *testing.T) {
	t.Parallel()
	config := map[string]any{"iptables": false, "ip6tables": false}
	if harness.Suite.Version.Major >= 29 {
		config = map[string]any{"firewall-backend": "nftables", "ip-forward": false}
	}
	h := newUFWHostWith(t, config)
	h.WeftNetwork(t, "plain", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	h.WeftNetwork(t, "guarded", "--subnet", net2, "-o", "host_firewall=true")
	h.Run(t, "web", "--network", "plain", "-p", "8080:80")
	h.Run(t, "admin", "--network", "guarded", "-p", "8081:80")
	h.open(t, h.far)
	h.Sees(t, h.far, harness.Host4+":8081", "admin")

	h.Allow(" -I FORWARD ", 0, harness.HookMoves, "a repair may run just when ufw starts")
	h.ufw(t, "ufw --force enable")
	h.open(t, h.far)
	out, _ := harness.Output(h.far.InNet(harness.Suite.Probe, "dial", "-timeout", "1s", "tcp", harness.Host4+":8081")) // The output has the error.
	if !strings.Contains(out, `"err"`) {
		t.Errorf("the port of the network with host_firewall=true is open: %s", out)
	}
	h.ufw(t, "ufw route allow proto tcp to any port 80")
	h.Sees(t, h.far, harness.Host4+":8081", "admin")
}
