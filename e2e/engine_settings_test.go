//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// configuredHost is a host whose administrator has changed Docker's network settings.
type configuredHost struct{ installHost }

// says runs the bundle's command, whose output and warnings must have the texts. A text after "!" must be absent.
func (h configuredHost) says(t *testing.T, line string, texts ...string) {
	t.Helper()
	out, err := h.AsUser("env", h.busEnv(), "sh", "-c", `"$0" `+line+" 2>&1", filepath.Join(harness.Suite.Bundle, "weft"))
	if err != nil && line != "doctor" { // Its exit code may only report a missing kernel feature.
		t.Fatalf("weft %s: %v\n%s", line, err, out)
	}
	for _, want := range texts {
		if text, absent := strings.CutPrefix(want, "!"); strings.Contains(out, text) == absent {
			t.Errorf("weft %s: want %q:\n%s", line, want, out)
		}
	}
}

func TestEngineSettingsAreFollowedOrReported(t *testing.T) {
	t.Parallel()
	if harness.Suite.Version.Major < 29 {
		harness.Note("left to Docker 29: %s: earlier engines lack some of the settings", t.Name())
		return
	}
	const (
		binding = "com.docker.network.bridge.host_binding_ipv4"
		pools   = "POOLS=10.201.128.0/17:24,fd00:201:0:8000::/49:64,10.201.0.0/17:24"
	)
	type object = map[string]any
	h := configuredHost{newInstallHost(t, object{
		"default-address-pools": []object{{"base": "10.201.0.0/16", "size": 24}, {"base": "fd00:201::/48", "size": 64}},
		"default-network-opts": object{
			"bridge":       object{binding: "127.0.0.1", "com.docker.network.enable_ipv6": "true"},
			harness.Driver: object{"mtu": "1400"},
		},
		"allow-direct-routing": true, "bridge-accept-fwmark": "0x4", "userland-proxy": false,
	})}
	install := "install --bin-dir " + h.Home()
	laptop := h.LAN.Station(t, "laptop", "198.51.100.77/24", "2001:db8:1::77/64")
	wantClosed := func(to string) {
		t.Helper()
		out, _ := harness.Output(laptop.InNet(harness.Suite.Probe, "dial", "-timeout", "1s", "tcp", to)) // The output has the error.
		if !strings.Contains(out, `"err"`) {
			t.Errorf("the LAN reaches %s: %s", to, out)
		}
	}

	t.Log("a first installation takes the pools")
	h.says(t, install+" --dry-run POOLS=", "!10.201.")
	h.says(t, install+" --dry-run SCOPE=global", "!10.201.")
	h.says(t, install+" --dry-run HOST_BINDING=", "!HOST_BINDING=127.0.0.1")
	h.says(t, install, "default-address-pools: "+pools, "HOST_BINDING=127.0.0.1", "!HOST_FIREWALL", "!do not come from", "!not known for certain")

	t.Log("a new network takes the defaults of bridges, and shares the pools with Docker's")
	h.says(t, "network create shop --compose", binding+`: "127.0.0.1"`)
	h.says(t, "network create shop", "shop takes "+binding)
	h.Must(t, "network", "create", "builtin")
	for name, want := range map[string]string{"shop": "10.201.128.0/24 fd00:201:0:8000::/64", "builtin": "10.201.1.0/24 fd00:201::/64"} {
		if got := h.Must(t, "network", "inspect", "-f", "{{range .IPAM.Config}}{{.Subnet}} {{end}}", name); strings.TrimSpace(got) != want {
			t.Errorf("%s has the subnets %s, want %s", name, got, want)
		}
		var got struct{ Status any } // The client may be too old to show it.
		err := h.Get("/networks/"+name, &got)
		if err != nil || strings.Contains(fmt.Sprint(got), "IPsInUse") != (name == "builtin") {
			t.Errorf("%s: %v, %v; want address counts only from Docker's IPAM", name, got, err)
		}
	}
	h.Run(t, "db", "--network", "shop", "-p", "5432:80")
	h.Sees(t, h.Machine, "127.0.0.1:5432", "db")
	wantClosed(harness.Host4 + ":5432")

	t.Log("a network of docker network create or Compose takes the binding too")
	h.WeftNetwork(t, "project")
	h.Run(t, "cache", "--network", "project", "-p", "6379:80")
	h.Sees(t, h.Machine, "127.0.0.1:6379", "cache")
	wantClosed(harness.Host4 + ":6379")
	wantClosed("[" + harness.Host6 + "]:6379")
	h.Must(t, "rm", "-f", "cache")

	t.Log("doctor names the differences")
	h.says(t, "set HOST_BINDING=")
	h.WeftNetwork(t, "plain")
	h.says(t, "status networks --json", `"mtu": 1400`, `!"mtu": 1500`)
	h.Run(t, "web", "--network", "plain", "-p", "8080:80", "--restart", "always")
	h.Sees(t, laptop, "["+harness.Host6+"]:8080", "web")
	laptop.Net(t, "ip", "route", "add", "10.201.0.0/16", "via", harness.Host4)
	wantClosed(h.Address(t, "web", "plain") + ":80")
	h.says(t, "doctor", "WARNING: network plain: weft is more open", "!network shop: weft", "!WARNING: network project",
		"WARNING: userland-proxy=false", "NOTE: allow-direct-routing", "NOTE: bridge-accept-fwmark")
	h.Must(t, "rm", "-f", "db")

	t.Log("after a change to nftables, weft's rule stays in FORWARD as long as Docker's leftovers")
	h.Allow(" FORWARD ", 0, harness.HookMoves, "Docker and the test change the chain")
	h.Stop(t)
	h.Config["firewall-backend"] = "nftables"
	h.Start(t)
	h.Sees(t, laptop, harness.Host4+":8080", "web")
	h.Net(t, "iptables", "-P", "FORWARD", "ACCEPT")
	h.Net(t, "iptables", "-D", "FORWARD", "-j", "DOCKER-USER")
	waittest.For(t, "weft removes its rule", func() error {
		if rules := h.Net(t, "iptables", "-S", "FORWARD"); strings.Contains(rules, "-A") {
			return fmt.Errorf("the chain has\n%s", rules)
		}
		return nil
	})
	h.Sees(t, laptop, harness.Host4+":8080", "web")

	t.Log("an existing installation keeps its setting, also after the plugin was removed by force")
	h.Must(t, "rm", "-f", "web")
	h.says(t, "set POOLS=")
	h.says(t, install, "nothing is changed", "do: type weft set "+pools)
	h.Must(t, "plugin", "disable", "-f", harness.PluginName)
	h.Must(t, "plugin", "rm", "-f", harness.PluginName)
	h.says(t, install, "do: type weft set "+pools)
}

// Without iptables, Docker serves its ports by a proxy, so the host's firewall decides about them.
func TestFirstInstallLeavesPortsToFirewallIfEngineDisablesIptables(t *testing.T) {
	t.Parallel()
	h := configuredHost{newInstallHost(t, map[string]any{"iptables": false, "ip6tables": false})}
	h.Net(t, "nft", `table inet filter { chain forward { type filter hook forward priority 0; policy drop; meta mark and 0x10000000 != 0 accept; }; }`)
	h.says(t, "install --bin-dir "+h.Home(), "HOST_FIREWALL=true")
	h.WeftNetwork(t, "shop")
	h.Run(t, "web", "--network", "shop", "-p", "8080:80")
	h.Sees(t, h.Machine, "127.0.0.1:8080", "web")
	out, _ := harness.Output(h.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "1s", "tcp", harness.Host4+":8080")) // The output has the error.
	if !strings.Contains(out, `"err"`) {
		t.Errorf("the LAN reaches the port without a rule: %s", out)
	}
	h.Net(t, "nft", `insert rule inet filter forward oifname "wfb*" tcp dport 80 accept`)
	h.Sees(t, h.LAN.Client, harness.Host4+":8080", "web")
}
