//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestHostAccessFollowsChangesOfHostNetwork starts containers before the host has an address, and changes the host's
// network under them. A container of the built-in macvlan driver never reaches the host.
func TestHostAccessFollowsChangesOfHostNetwork(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	e := w.Engine
	await := func(from, to, want string) {
		t.Helper()
		waittest.For(t, from+" to "+to, func() error {
			if got := w.DialFrom(from, "tcp", to); got != want {
				return fmt.Errorf("%s, want %s", got, want)
			}
			return nil
		})
	}
	w.Create("theirs", append([]string{"network", "create", "-d", "macvlan"}, lan4Args()...))
	onLAN(w, "lan", "macvlan", lan6Args("-o", "host_access=true", "-o", "probe=false")...)
	e.Net(t, "ip", "addr", "flush", "dev", "lan0", "scope", "global")
	const hostGateway, byName = "--add-host=host.docker.internal:host-gateway", "name/host.docker.internal:7000"
	w.All(
		func() { w.Run("alpha", "--network", "lan", hostGateway) },
		func() { w.Run("beta", "--network", "theirs", "--ip", "198.51.100.190", hostGateway) },
		func() { w.Run("gamma", "-p", "8090:80") },
	)
	w.ReadContainers()
	await("alpha", byName, "host sees alpha")
	await("alpha", "name/host.docker.internal:8090", "gamma sees alpha")

	e.Net(t, "ip", "addr", "add", harness.Host4+"/24", "dev", "lan0")
	e.Net(t, "ip", "addr", "add", harness.Host6+"/64", "dev", "lan0", "nodad")
	await("alpha", "host:7000", "host sees alpha")
	await("alpha", "host6:7000", "host sees alpha")
	await("host", "alpha:80", "alpha sees host")
	await("host", "alpha6:80", "alpha sees host")

	const moved = "198.51.100.77"
	w.Learn("moved", moved)
	e.Net(t, "ip", "addr", "del", harness.Host4+"/24", "dev", "lan0")
	e.Net(t, "ip", "addr", "add", moved+"/24", "dev", "lan0")
	await("alpha", "moved:7000", "host sees alpha")
	await("alpha", "moved:8090", "gamma sees alpha")
	await("host", "alpha:80", "alpha sees moved")
	w.Check("",
		parity.Probe{Name: "one MAC for the host", Run: arping("client", moved), Want: harness.CardMAC(harness.Host4)},
		parity.Probe{Name: "built-in driver, to the host", Run: parity.Ping("beta", "moved"), Want: "no answer"},
		parity.Probe{Name: "built-in driver, to host-gateway", Run: parity.Dial("beta", "tcp", byName), Want: "timeout"})

	e.Must(t, "network", "connect", "bridge", "alpha") // A route to host-gateway would conflict with this subnet.
	e.Must(t, "rm", "-f", "alpha", "beta", "gamma")
	w.Containers = nil
	waittest.For(t, "the idle network releases its parent", func() error {
		for _, l := range e.Links(t) {
			if strings.HasPrefix(l.Name, "wf") {
				return fmt.Errorf("%s exists", l.Name)
			}
		}
		return nil
	})
	bridgeLAN(t, e)
	w.Run("alpha", "--network", "lan", hostGateway)
	w.ReadContainers()
	await("alpha", "host:7000", "host sees alpha")
	await("alpha", byName, "host sees alpha")
	await("client", "alpha:80", "alpha sees client")
	w.Close()
	e.CheckClean(t)
}
