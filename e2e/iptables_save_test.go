//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/iptablestest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// releaseWithNativeMarkMatch is the last release whose rules iptables 1.8.7 saves without their mark match.
const releaseWithNativeMarkMatch = "0bd4ab39"

func TestFirewallSavedByOldIptablesMakesNoOpenRouter(t *testing.T) {
	t.Parallel()
	iptables := filepath.Join(iptablestest.Programs(t, iptablestest.Oldest), "iptables-nft")
	earlier := releasetest.Bundle(t, releaseWithNativeMarkMatch)
	h := newInstallHost(t, nil)
	save := func() string { return h.Net(t, "sh", "-c", `"$0-save" -t filter 2>/dev/null`, iptables) }
	restore := func(saved string) { h.Net(t, "sh", "-c", `echo "$1" | "$0-restore"`, iptables, saved) }

	// The client reaches this server only if the host forwards for it.
	server := h.LAN.Station(t, "private", "203.0.113.2/24")
	server.Net(t, "ip", "route", "replace", "default", "via", "203.0.113.1")
	server.Serve(t, "tcp:80")
	h.LAN.Client.Net(t, "ip", "route", "add", "203.0.113.2", "via", harness.Host4)
	h.Net(t, "ip", "addr", "add", "203.0.113.1/24", "dev", "lan0")
	h.Net(t, "sysctl", "-qw", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.lan0.send_redirects=0")
	h.Net(t, iptables, "-P", "FORWARD", "DROP")
	wantRouter := func(when string, want bool) {
		t.Helper()
		waittest.For(t, fmt.Sprintf("%s, the host forwards: %t", when, want), func() error {
			out, _ := harness.Output(h.LAN.Client.InNet(harness.Suite.Probe, "dial", "tcp", "203.0.113.2:80")) // The output has the error.
			if strings.Contains(out, "private") != want {
				return fmt.Errorf("the client got %s", out)
			}
			return nil
		})
	}

	h.Must(t, "plugin", "create", harness.PluginName, earlier)
	h.Must(t, "plugin", "enable", harness.PluginName)
	h.WeftNetwork(t, "net1")
	h.Run(t, "web", "--network", "net1", "-p", "8080:80")
	h.Sees(t, h.LAN.Client, harness.Host4+":8080", "web")
	damaged := save()
	h.Allow("FORWARD", 0, 1, "the earlier release adds its rule beside the damaged one")
	restore(damaged)
	wantRouter("with the earlier release", true)

	h.Must(t, "stop", "web")
	h.prints(t, "install", "+ weft upgrade")
	h.Must(t, "start", "web")
	h.Sees(t, h.LAN.Client, harness.Host4+":8080", "web")
	stream := harness.StartStream(t, h.LAN.Client, harness.Host4+":8080")
	wantRouter("after the upgrade", false)
	if out, err := runInstalled(h.Engine, "doctor"); !strings.Contains(out, "weft has replaced a damaged rule") {
		t.Errorf("doctor: %v\n%s", err, out)
	}
	intact := save()
	if strings.Count(intact, "--mark 0x10000000/") != 2 || strings.Count(intact, "--comment weft") != 2 {
		t.Errorf("saved again:\n%s", intact)
	}
	restore(intact)
	wantRouter("saved again", false)
	stream.Finish(t, "reload")

	h.Must(t, "rm", "-f", "web")
	h.Must(t, "network", "rm", "net1")
	restore(damaged)
	wantRouter("without a network", false)

	h.Must(t, "plugin", "disable", "-f", harness.PluginName)
	restore(damaged)
	h.prints(t, "uninstall --all", "+ docker plugin rm")
	if left := save(); strings.Contains(left, "weft") {
		t.Errorf("after the uninstall:\n%s", left)
	}
}
