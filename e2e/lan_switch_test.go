//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/switchtest"
)

// newSwitchedHost returns a host with the plugin and a default route, and the name of its switch port.
func newSwitchedHost(t *testing.T) (e *harness.Engine, port string) {
	t.Helper()
	e = harness.NewEngine(t, nil)
	e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	e.InstallPlugin(t)
	return e, "p-" + e.Name
}

func TestLANNetworkWorksBehindDHCPSnoopingAndPortSecurity(t *testing.T) {
	t.Parallel()
	e, port := newSwitchedHost(t)
	server := e.LAN.DHCPHost(t)
	e.LAN.Wire.Net(t, "nft", switchtest.Snooping(port))
	e.LAN.Wire.Net(t, "nft", switchtest.Learn(port))

	weftSays(t, e, "network create lan --lan", "Created lan")
	e.Run(t, "web", "--network", "lan")
	server.Has(t, e.Address(t, "web", "lan"))
	if out := weftSays(t, e, "doctor --json", "findings"); strings.Contains(out, "dhcp-unavailable") || strings.Contains(out, "mac-filtered") {
		t.Errorf("weft doctor: %s", out)
	}
	mac := e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.lan.MacAddress}}", "web")
	want := switchtest.Sources(harness.CardMAC(harness.Host4) + " " + mac)
	e.Must(t, "rm", "-f", "web")
	e.Must(t, "network", "rm", "lan")
	if got := switchtest.Sources(e.LAN.Wire.Net(t, "nft", switchtest.ListLearned)); !slices.Equal(got, want) {
		t.Errorf("the switch has seen %v, want only the card and the container: %v", got, want)
	}
	e.CheckClean(t)
}

func TestDoctorAndExplainNameMACFilter(t *testing.T) {
	t.Parallel()
	e, port := newSwitchedHost(t)
	e.LAN.DHCPHost(t)
	e.LAN.Wire.Net(t, "nft", switchtest.OnlyMAC(port, harness.CardMAC(harness.Host4)))
	weftSays(t, e, "network create lan --lan", "Created lan")
	e.Run(t, "web", "--network", "lan")

	const command = "weft network create lan --lan --parent lan0 -o mode=ipvlan"
	if out := weftSays(t, e, "doctor --json", "mac-filtered"); !strings.Contains(out, command) {
		t.Errorf("weft doctor does not advise ipvlan: %s", out)
	}
	explainSays(t, e, "web", harness.Client4, "filters MAC addresses", command)
	if harness.Nightly("a MAC filter for a client on the LAN") {
		explainSays(t, e, harness.Client4, "web:80", "filters MAC addresses", command)
	}

	e.LAN.Wire.Net(t, "ip", "link", "set", "p-client", "down")
	explainSays(t, e, "web", harness.Client4, "nobody answers for "+harness.Client4)
	e.Must(t, "rm", "-f", "web")
	e.Must(t, "network", "rm", "lan")
	e.CheckClean(t)
}
