//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// TestInternalNetworkUsesFastPathAndBigTCP checks that containers reach each other while their bridge forwards no IPv4,
// and that BIG TCP survives the engine's move of the interface.
func TestInternalNetworkUsesFastPathAndBigTCP(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.oursNetwork(t, "fast", "--internal", "-o", "fastpath=yes")
	e.run(t, "one", "--network", "fast")
	e.run(t, "two", "--network", "fast")

	e.blockBridgedIPv4(t)
	e.dials(t, "one", e.addresses(t, "two", "fast")[0], "two")
	e.must(t, "network", "disconnect", "fast", "two")
	e.refuses(t, []string{"rate_in=1mbit", "fastpath=true"}, "network", "connect", "--driver-opt", "rate_in=1mbit", "fast", "two")
	e.must(t, "network", "connect", "fast", "two")
	e.dials(t, "one", e.addresses(t, "two", "fast")[0], "two")
	e.net(t, "nft", "delete", "table", "bridge", "block")

	link, err := output(e.inside("nsenter", "-t", e.containerPID(t, "one"), "-n", "ip", "-d", "link", "show", "eth0"))
	if err != nil {
		t.Fatal(err)
	}
	if big := strings.Contains(link, fmt.Sprint("gso_max_size ", datapath.BigTCPSize)); big != netnstest.HasBigTCP(t) {
		t.Errorf("BIG TCP is %t: %s", big, link)
	}
	if out, err := e.weft(t, "status", "networks"); err != nil || !strings.Contains(out, "fastpath=true") {
		t.Errorf("the status does not show the option: %v\n%s", err, out)
	}
	e.refuses(t, []string{"fastpath=true", "a policy"}, "network", "create", "-d", ours, "-o", "fastpath=true", "-o", "policy=closed", "closed")
	e.removeAll(t)
	e.checkClean(t)
}

// TestFastPathsOfTwoInstancesSurviveReinstall reinstalls one of two plugins whose containers can reach each other only
// by the fast path.
func TestFastPathsOfTwoInstancesSurviveReinstall(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	second := e.instance(t, "second", "INSTANCE=second")
	e.oursNetwork(t, "mine", "-o", "fastpath=true")
	e.must(t, "network", "create", "-d", "second:latest", "--ipam-driver", "second:latest", "-o", "fastpath=true", "theirs")
	networks := []string{"mine", "theirs"}
	for _, network := range networks {
		e.run(t, network+"-a", "--network", network)
		e.run(t, network+"-b", "--network", network)
	}
	e.blockBridgedIPv4(t)
	checkReach := func() {
		t.Helper()
		for _, network := range networks {
			e.dials(t, network+"-a", e.addresses(t, network+"-b", network)[0], network+"-b")
		}
	}
	checkReach()

	e.must(t, "plugin", "rm", "-f", pluginName)
	checkReach()
	e.installPlugin(t)
	e.waitPlugin(t)
	if out, err := e.restoreNetworks(t); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	checkReach()

	e.net(t, "nft", "delete", "table", "bridge", "block")
	e.removeAll(t)
	e.must(t, "network", "rm", "theirs")
	second.checkClean(t)
	e.checkClean(t)
}

// blockBridgedIPv4 adds the table "bridge block", which keeps all bridges from forwarding IPv4 between their ports.
func (e *engine) blockBridgedIPv4(t *testing.T) {
	t.Helper()
	e.net(t, "nft", "add table bridge block; add chain bridge block forward { type filter hook forward priority 0; }; "+
		"add rule bridge block forward ether type ip drop")
}
