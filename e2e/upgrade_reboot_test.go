//go:build e2e

package e2e

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestUpgradeAndRebootKeepDHCPAddresses upgrades an earlier release on a host with a board. The random DUID of 1.0.0 must
// win over one that derives from the board, or the router would see new clients.
//
//tier:essential leases stay through the upgrade from the last release
func TestUpgradeAndRebootKeepDHCPAddresses(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, upgradeAndReboot, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable, releasetest.SecondStable, releasetest.FirstStable)
}

func upgradeAndReboot(t *testing.T, commit string) {
	t.Helper()
	earlier := releasetest.Bundle(t, commit)
	e := harness.NewEngineWith(t, nil, func(e *harness.Engine) { e.Board = &raspberryPi })
	e.Must(t, "plugin", "rm", harness.PluginName) // The prepared data root comes with the plugin.
	e.Must(t, "plugin", "create", harness.PluginName, earlier)
	e.Must(t, "plugin", "enable", harness.PluginName)
	router := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4)...)

	e.Run(t, "fixed", "--network", "lan", "--restart", "always", "--ip", "198.51.100.170")
	e.Run(t, "stopped", "--network", "lan", "--mac-address", "02:11:22:33:44:55")
	const format = "{{.Name}} {{.State.Running}} {{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.MacAddress}}{{end}}"
	inspect := []string{"inspect", "-f", format, "fixed", "stopped"}
	if harness.Suite.Version.Major >= 29 { // Earlier engines send no names of containers.
		e.Run(t, "named", "--network", "lan", "--restart", "always")
		inspect = append(inspect, "named")
	}
	before := e.Must(t, inspect...)
	leases := router.Leases(t)
	e.Must(t, "stop", "stopped")
	if commit == releasetest.SecondStable || commit == releasetest.FirstStable { // They are not upgraded under running containers.
		runScript(t, e, "docker stop $(docker ps -q)")
	}

	installHost{e}.prints(t, "install", "+ weft upgrade")
	e.Stop(t)
	e.Boot(t)
	e.WaitPlugin(t)
	e.Must(t, "start", "stopped")
	waittest.For(t, "the IP and MAC addresses are those before the upgrade", func() error {
		if diff := cmp.Diff(before, e.Must(t, inspect...)); diff != "" {
			return errors.New(diff)
		}
		return nil
	})
	if diff := cmp.Diff(leases, router.Leases(t)); diff != "" {
		t.Errorf("the router's leases before (-) and after (+):\n%s", diff)
	}
	e.RemoveAll(t)
}
