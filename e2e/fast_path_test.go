//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// TestInternalNetworkUsesFastPathAndBigTCP checks that containers reach each other while their bridge forwards no IPv4,
// and that BIG TCP survives the engine's move of the interface.
func TestInternalNetworkUsesFastPathAndBigTCP(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "fast", "--internal", "-o", "fastpath=yes")
	e.Run(t, "one", "--network", "fast")
	e.Run(t, "two", "--network", "fast")

	blockBridgedIPv4(t, e)
	e.Dials(t, "one", e.Addresses(t, "two", "fast")[0], "two")
	e.Must(t, "network", "disconnect", "fast", "two")
	e.Refuses(t, []string{"rate_in=1mbit", "fastpath=true"}, "network", "connect", "--driver-opt", "rate_in=1mbit", "fast", "two")
	e.Must(t, "network", "connect", "fast", "two")
	e.Dials(t, "one", e.Addresses(t, "two", "fast")[0], "two")
	e.Net(t, "nft", "delete", "table", "bridge", "block")

	link, err := harness.Output(e.Inside("nsenter", "-t", e.ContainerPID(t, "one"), "-n", "ip", "-d", "link", "show", "eth0"))
	if err != nil {
		t.Fatal(err)
	}
	if big := strings.Contains(link, fmt.Sprint("gso_max_size ", datapath.BigTCPSize)); big != netnstest.HasBigTCP(t) {
		t.Errorf("BIG TCP is %t: %s", big, link)
	}
	if out, err := e.Weft(t, "status", "networks"); err != nil || !strings.Contains(out, "fastpath=true") {
		t.Errorf("the status does not show the option: %v\n%s", err, out)
	}
	e.Refuses(t, []string{"fastpath=true", "a policy"}, "network", "create", "-d", harness.Driver, "-o", "fastpath=true", "-o", "policy=closed", "closed")
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestFastPathsOfTwoInstancesSurviveReinstall reinstalls one of two plugins whose containers can reach each other only
// by the fast path.
func TestFastPathsOfTwoInstancesSurviveReinstall(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two plugins; in make test-all, see TestInternalNetworkUsesFastPathAndBigTCP")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	second := e.Instance(t, "second", "INSTANCE=second")
	e.WeftNetwork(t, "mine", "-o", "fastpath=true")
	e.Must(t, "network", "create", "-d", "second:latest", "--ipam-driver", "second:latest", "-o", "fastpath=true", "theirs")
	networks := []string{"mine", "theirs"}
	for _, network := range networks {
		e.Run(t, network+"-a", "--network", network)
		e.Run(t, network+"-b", "--network", network)
	}
	blockBridgedIPv4(t, e)
	checkReach := func() {
		t.Helper()
		for _, network := range networks {
			e.Dials(t, network+"-a", e.Addresses(t, network+"-b", network)[0], network+"-b")
		}
	}
	checkReach()

	e.Must(t, "plugin", "rm", "-f", harness.PluginName)
	checkReach()
	e.InstallPlugin(t)
	e.WaitPlugin(t)
	if out, err := restoreNetworks(t, e); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	checkReach()

	e.Net(t, "nft", "delete", "table", "bridge", "block")
	e.RemoveAll(t)
	e.Must(t, "network", "rm", "theirs")
	second.CheckClean(t)
	e.CheckClean(t)
}

// blockBridgedIPv4 adds the table "bridge block", which keeps all bridges from forwarding IPv4 between their ports.
func blockBridgedIPv4(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Net(t, "nft", "add table bridge block; add chain bridge block forward { type filter hook forward priority -200; }; "+
		"add rule bridge block forward ether type ip drop")
}
