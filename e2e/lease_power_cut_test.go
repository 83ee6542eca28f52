//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestUnexpiredLeasesAreReusedAfterPowerCut boots the host before the router. Docker starts a container with its
// unexpired leases of both IP families, and the server confirms them when it is back.
func TestUnexpiredLeasesAreReusedAfterPowerCut(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	s := e.LAN.DHCPHost(t)
	s.Stop()
	s.Args = append(s.Args, "--dhcp-range=2001:db8:1::600,2001:db8:1::6ff,64,12h")
	s.Start(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--ipv6", "--subnet", "2001:db8:1::/64", "--ipam-opt", "dhcp_timeout=3s")...)
	before := runLeased(t, e, s, "alpha", "lan", "--restart", "always")
	const addresses = "{{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.GlobalIPv6Address}} {{.MacAddress}}{{end}}"
	want := e.Must(t, "inspect", "-f", addresses, "alpha")

	s.Stop()
	e.Boot(t)
	e.WaitPlugin(t)
	waittest.For(t, "Docker has started the container", func() error {
		got := e.Must(t, "inspect", "-f", "{{.State.Running}} "+addresses+"{{.State.Error}}", "alpha")
		if got != "true "+want {
			return fmt.Errorf("%q, before the power cut %q", got, want)
		}
		return nil
	})
	e.Sees(t, e.LAN.Client, before.IPAddress+":80", "alpha")

	s.Start(t)
	waittest.For(t, "the server has confirmed both leases", func() error {
		if strings.Count(strings.Join(e.PluginLog(t), "\n"), "is extended again") < 2 {
			return errors.New("not in the log")
		}
		return nil
	})
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestLateRouterWithPingCheckConfirmsAddress has a router that returns without its leases, with dnsmasq's defaults. It pings
// the address before it offers it, and the container answers.
func TestLateRouterWithPingCheckConfirmsAddress(t *testing.T) {
	harness.OnlyNightly(t, "a late router that pings")
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	s := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4)...)
	address := runLeased(t, e, s, "web", "lan").IPAddress

	s.Stop()
	e.Boot(t)
	e.WaitPlugin(t)
	e.Must(t, "start", "web")
	if err := os.Remove(s.File("leases")); err != nil {
		t.Fatal(err)
	}
	s.Args = slices.DeleteFunc(s.Args, func(arg string) bool { return arg == "--no-ping" || arg == "--dhcp-authoritative" })
	s.Start(t)
	s.Has(t, address)
	checkNoErrorInPS(t, e)
	e.RemoveAll(t)
	e.CheckClean(t)
}
