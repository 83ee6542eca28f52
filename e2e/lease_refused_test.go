//go:build e2e

package e2e

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestRefusedRenewalIsErrorUntilRestart starts a container while the router is off. The router returns, and has given the
// address to a phone.
func TestRefusedRenewalIsErrorUntilRestart(t *testing.T) {
	t.Parallel()
	t.Run("authoritative", func(t *testing.T) { refusedRenewal(t, true) })
	if harness.Nightly(t.Name() + ": a router that is not authoritative") {
		t.Run("not authoritative", func(t *testing.T) { refusedRenewal(t, false) })
	}
}

func refusedRenewal(t *testing.T, authoritative bool) {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "METRICS=:9793")
	s := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4, "--ipam-opt", "dhcp_timeout=3s")...)
	address := runLeased(t, e, s, "web", "lan").IPAddress
	s.Stop()
	if harness.Suite.Version.Major >= 29 {
		e.Must(t, "restart", "web")
	} else { // Without names, only a power cut leaves a lease to start with.
		e.Boot(t)
		e.WaitPlugin(t)
		e.Must(t, "start", "web")
	}

	e.LAN.Station(t, "phone", address+"/24")
	if err := os.WriteFile(s.File("leases"), []byte("0 "+harness.CardMAC(address)+" "+address+" phone *\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !authoritative {
		s.Args = slices.DeleteFunc(s.Args, func(arg string) bool { return arg == "--dhcp-authoritative" })
	}
	s.Start(t)
	awaitErrorInPS(t, e, "has taken back", "docker restart web")
	awaitErrorInPS(t, e, harness.CardMAC(address)+" has answered", "docker restart web")
	metrics := e.Net(t, "busybox", "wget", "-Y", "off", "-qO-", "http://127.0.0.1:9793/metrics")
	if !strings.Contains(metrics, `code="lease-refused"`) {
		t.Errorf("metrics:\n%s", metrics)
	}

	typeOnHost(t, e, awaitDHCPFinding(t, e, "lease-refused")["lease-refused"])
	p := e.PlaceOf(t, "web", "lan")
	if p.IPAddress == address || s.Leases(t)[p.IPAddress] != p.MacAddress {
		t.Errorf("after the restart: %+v, and the router has %v", p, s.Leases(t))
	}
	checkNoErrorInPS(t, e)
	checkAddressChangeLogged(t, e, "web", address)
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestAddressIsProbedAgainWhenCarrierReturns starts containers without a cable. A device has the address of one, and the
// router answers ARP for both.
func TestAddressIsProbedAgainWhenCarrierReturns(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "starts without a cable")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan")...)
	e.LAN.Wire.Net(t, "ip", "link", "set", "p-"+e.Name, "down")
	e.Run(t, "web", "--network", "lan")
	e.Run(t, "db", "--network", "lan")
	address := e.Address(t, "web", "lan")
	e.LAN.Station(t, "phone", address+"/24")
	for _, client := range []string{address, e.Address(t, "db", "lan")} {
		e.LAN.Client.Net(t, "ip", "addr", "add", client+"/32", "dev", "lo")
	}
	e.LAN.Wire.Net(t, "ip", "link", "set", "p-"+e.Name, "up")
	awaitErrorInPS(t, e, harness.CardMAC(address)+" has answered", "docker restart web")
	e.Must(t, "restart", "web")
	checkAddressChangeLogged(t, e, "web", address)
	if harness.Suite.Version.Major >= 29 {
		awaitDHCPFinding(t, e, "address-changed")
	}
	checkNoErrorInPS(t, e)
	e.RemoveAll(t)
	e.CheckClean(t)
}

// checkAddressChangeLogged checks that the log names a container that has lost its address, if the engine sends names.
func checkAddressChangeLogged(t *testing.T, e *harness.Engine, name, before string) {
	t.Helper()
	if harness.Suite.Version.Major < 29 {
		return
	}
	want := "container " + name + " gets " + e.Address(t, name, "lan") + " instead of " + before
	waittest.Until(t, "the log says: "+want, func() bool { return strings.Contains(strings.Join(e.PluginLog(t), "\n"), want) })
}
