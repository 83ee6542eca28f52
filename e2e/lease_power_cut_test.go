//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestUnexpiredLeasesAreReusedAfterPowerCut boots the host before the router. Docker starts a container with its
// unexpired leases of both IP families, and the server confirms them when it is back.
func TestUnexpiredLeasesAreReusedAfterPowerCut(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	s := e.lan.dhcpHost(t)
	s.stop()
	s.args = append(s.args, "--dhcp-range=2001:db8:1::600,2001:db8:1::6ff,64,12h")
	s.start(t)
	e.leaseNetwork(t, "lan", "lan0", append(onMacvlan, "--ipv6", "--subnet", "2001:db8:1::/64", "--ipam-opt", "dhcp_timeout=3s")...)
	before := e.leased(t, s, "alpha", "lan", "--restart", "always")
	const addresses = "{{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.GlobalIPv6Address}} {{.MacAddress}}{{end}}"
	want := e.must(t, "inspect", "-f", addresses, "alpha")

	s.stop()
	e.boot(t)
	e.waitPlugin(t)
	waittest.For(t, "Docker has started the container", func() error {
		got := e.must(t, "inspect", "-f", "{{.State.Running}} "+addresses+"{{.State.Error}}", "alpha")
		if got != "true "+want {
			return fmt.Errorf("%q, before the power cut %q", got, want)
		}
		return nil
	})
	e.sees(t, e.lan.client, before.IPAddress+":80", "alpha")

	s.start(t)
	waittest.For(t, "the server has confirmed both leases", func() error {
		if strings.Count(strings.Join(e.pluginLog(t), "\n"), "is extended again") < 2 {
			return errors.New("not in the log")
		}
		return nil
	})
	e.removeAll(t)
	e.checkClean(t)
}
