//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// installWithSmallBuffers installs a plugin that asks for no larger socket buffers than LXC on Ubuntu 24.04 grants.
func installWithSmallBuffers(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Must(t, "plugin", "rm", harness.PluginName)
	bundle := t.TempDir()
	e.Net(t, "sh", "-ec", `cp -a "$0/rootfs" "$1"; sed 's/"serve",/& "--nft-buffer=212992",/' "$0/config.json" >"$1/config.json"
		grep -q nft-buffer "$1/config.json"`, harness.Suite.Bundle, bundle)
	e.Must(t, "plugin", "create", harness.PluginName, bundle)
	e.InstallPlugin(t)
}

// TestHostWithSmallSocketBuffersStartsRebootsAndRecovers has 10 networks, 50 containers and 100 rules.
//
//tier:essential policies work in LXC
func TestHostWithSmallSocketBuffersStartsRebootsAndRecovers(t *testing.T) {
	t.Parallel()
	const networks, services = 10, 5
	const rules = "lan -> s0 tcp 80; host -> * tcp 80; s0 -> s1 tcp 80 udp 53; s1 -> s2 tcp 8000-8100; s2 -> s3,s4 tcp 5432; " +
		"* -> * icmp; s1 -> internet tcp 443; * -> lan udp 53; s3 -> 192.168.1.0/24; s4 -> s0 udp"
	e := harness.NewEngine(t, nil)
	installWithSmallBuffers(t, e)
	var starts errgroup.Group
	starts.SetLimit(4)
	for n := range networks {
		e.WeftNetwork(t, fmt.Sprint("n", n), "--ipv6", "-o", "policy=closed", "-o", "allow="+rules)
		for s := range services {
			args := []string{"--restart", "always", "--network", fmt.Sprintf("name=n%d,driver-opt=group=s%d", n, s), "-p", fmt.Sprintf("80%d%d:80", n, s)}
			starts.Go(func() error { return e.TryRun(fmt.Sprintf("n%ds%d", n, s), args...) })
		}
	}
	if err := starts.Wait(); err != nil {
		t.Fatal(err)
	}
	wantPolicies := func() {
		t.Helper()
		waittest.Until(t, "all containers run", func() bool { return len(strings.Fields(e.Must(t, "ps", "-q"))) == networks*services })
		for n := range networks {
			e.Sees(t, e.LAN.Client, fmt.Sprintf("%s:80%d0", harness.Host4, n), fmt.Sprintf("n%ds0", n))
		}
		e.Dials(t, "n9s0", e.Address(t, "n9s1", "n9"), "n9s1")
		awaitClosed(t, e.LAN.Client, harness.Host4+":8091")
	}
	wantPolicies()

	e.Allow("repaired: ", 0, 1000*networks*services, "the test flushes the firewall")
	e.Allow(" -I FORWARD ", 0, 4*harness.HookMoves, "the test flushes the firewall")
	e.Net(t, "nft", "flush ruleset")
	wantPolicies()
	e.Must(t, "restart", "-t", "0", "n0s0")

	e.Reboot(t)
	e.WaitPlugin(t)
	wantPolicies()
}
