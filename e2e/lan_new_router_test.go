//go:build e2e

package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const newRouter4 = "198.51.100.254"

// TestStartTakesNewRouter replaces the router by one with another address in the same subnet.
func TestStartTakesNewRouter(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	old := e.LAN.DHCPHost(t)
	typeOnHost(t, e, "weft network create leased --lan")
	typeOnHost(t, e, "weft network create ranged --lan --range 198.51.100.200-209")
	typeOnHost(t, e, "weft network create chosen --lan --gateway "+harness.Client4)
	e.LeaseNetwork(t, "plain", "lan0", onMacvlan...)
	all := []string{"leased", "ranged", "chosen", "plain"}
	for _, name := range all {
		e.Run(t, name, "--network", name, "--restart", "always")
	}

	// A DHCP server alone does not lead containers away from a router that answers.
	old.Stop()
	second := harness.LAN{Client: e.LAN.Station(t, "router", newRouter4+"/24")}
	second.DHCP(t, "lan0", newRouter4, "198.51.100.160", "198.51.100.191")
	e.Must(t, "restart", "leased")
	awaitGateway(t, e, harness.Client4, all...)

	e.LAN.Client.Net(t, "ip", "addr", "del", harness.Client4+"/24", "dev", "lan0")
	e.Must(t, "restart", "plain", "chosen")
	awaitGateway(t, e, newRouter4, "plain")
	awaitGateway(t, e, harness.Client4, "chosen")
	advice := awaitDHCPFinding(t, e, "gateway-outdated")
	typeOnHost(t, e, advice["gateway-outdated"])
	typeOnHost(t, e, advice["router-changed"])
	awaitGateway(t, e, newRouter4, "leased", "chosen")

	e.Net(t, "ip", "route", "replace", "default", "via", newRouter4)
	e.Run(t, "new", "--network", "ranged")
	awaitErrorInPS(t, e, "previous router", "docker restart ranged")
	e.Must(t, "restart", "ranged")
	awaitGateway(t, e, newRouter4, "ranged", "new")
	checkNoErrorInPS(t, e)
	for _, router := range []string{harness.Client4, newRouter4} {
		if e.TryRun("at-"+router, "--network", "ranged", "--ip", router) == nil {
			t.Errorf("a container got the address of the router %s", router)
		}
	}

	if harness.Nightly(t.Name() + ": a reboot while the new router is off") {
		second.Client.Net(t, "ip", "link", "set", "lan0", "down")
		e.CutPower(t)
		e.WaitPlugin(t)
		awaitGateway(t, e, newRouter4, all...)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestDoctorCuresGatewayOfEarlierNetwork changes the host's router under a network of release 1.0.0, which has not stored
// who set the gateway. The old router's address still answers.
func TestDoctorCuresGatewayOfEarlierNetwork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a new router for a network of 1.0.0")
	earlier := releasetest.Bundle(t, releasetest.FirstStable)
	h := newInstallHost(t, nil)
	e := h.Engine
	e.Must(t, "plugin", "create", harness.PluginName, earlier)
	e.Must(t, "plugin", "enable", harness.PluginName)
	e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	old := e.LAN.DHCPHost(t)
	typeOnHost(t, e, earlier+"/rootfs/weft network create lan --lan") // Today's command needs today's plugin.
	old.Stop()
	second := harness.LAN{Client: e.LAN.Station(t, "router", newRouter4+"/24")}
	second.DHCP(t, "lan0", newRouter4, "198.51.100.160", "198.51.100.191")
	e.Net(t, "ip", "route", "replace", "default", "via", newRouter4)
	e.Run(t, "web", "--network", "lan")
	awaitGateway(t, e, harness.Client4, "web")

	e.Must(t, "stop", "web")
	h.prints(t, "install", "+ weft upgrade")
	e.Must(t, "start", "web")
	typeOnHost(t, e, awaitDHCPFinding(t, e, "router-changed")["router-changed"])
	awaitGateway(t, e, newRouter4, "web")
	e.RemoveAll(t)
}

// TestOldRoutersAddressIsDeclined has a new router that offers the address to which running containers still send.
func TestOldRoutersAddressIsDeclined(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a router that offers the old gateway")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	s := e.LAN.DHCPHost(t)
	// dnsmasq derives its offer from the MAC address, so a first run shows what it will offer.
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4, "--ipam-opt", "keep=0")...)
	oldRouter := runLeased(t, e, s, "web", "lan").IPAddress
	e.RemoveAll(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4, "--gateway", oldRouter, "-o", "follow_router=true")...)
	p := runLeased(t, e, s, "web", "lan")
	if p.IPAddress == oldRouter || p.Gateway != harness.Client4 || !strings.Contains(s.Log(t), "DHCPDECLINE") {
		t.Errorf("%+v", p)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// typeOnHost runs a line of the shell on the host.
func typeOnHost(t *testing.T, e *harness.Engine, line string) string {
	t.Helper()
	out, err := e.AsUser("sh", "-c", `weft() { "$0" "$@"; }; `+line, harness.Suite.Weft)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// awaitGateway waits until the default routes of containers lead to a router.
func awaitGateway(t *testing.T, e *harness.Engine, router string, containers ...string) {
	t.Helper()
	for _, name := range containers {
		waittest.For(t, name+" has the gateway "+router, func() error {
			cmd, err := e.In(name, "ip", "route", "show", "default")
			if err != nil {
				return err
			}
			out, err := harness.Output(cmd)
			if err == nil && !slices.Contains(strings.Fields(out), router) {
				err = errors.New(out)
			}
			return err
		})
	}
}

// awaitErrorInPS waits until weft ps shows an error with a remedy.
func awaitErrorInPS(t *testing.T, e *harness.Engine, problem, remedy string) {
	t.Helper()
	waittest.For(t, "weft ps shows "+problem, func() error {
		out := typeOnHost(t, e, "weft ps")
		for line := range strings.SplitSeq(out, "\n") {
			if strings.HasPrefix(line, "ERROR") && strings.Contains(line, problem) && strings.HasSuffix(line, remedy) {
				t.Log(line)
				return nil
			}
		}
		return errors.New(out)
	})
}

func checkNoErrorInPS(t *testing.T, e *harness.Engine) {
	t.Helper()
	if out := typeOnHost(t, e, "weft ps"); strings.Contains(out, "ERROR") {
		t.Error(out)
	}
}
