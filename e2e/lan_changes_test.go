//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestHostAccessFollowsChangesOfHostNetwork starts containers before the host has an address, and changes the host's
// network under them. A container of the built-in macvlan driver never reaches the host.
func TestHostAccessFollowsChangesOfHostNetwork(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	e := w.e
	await := func(from, to, want string) {
		t.Helper()
		waittest.For(t, from+" to "+to, func() error {
			if got := w.dialFrom(from, "tcp", to); got != want {
				return fmt.Errorf("%s, want %s", got, want)
			}
			return nil
		})
	}
	w.create("theirs", append([]string{"network", "create", "-d", "macvlan"}, lan4Args()...))
	w.onLAN("lan", "macvlan", lan6Args("-o", "host_access=true", "-o", "probe=false")...)
	e.net(t, "ip", "addr", "flush", "dev", "lan0", "scope", "global")
	const hostGateway, byName = "--add-host=host.docker.internal:host-gateway", "name/host.docker.internal:7000"
	w.all(
		func() { w.run("alpha", "--network", "lan", hostGateway) },
		func() { w.run("beta", "--network", "theirs", "--ip", "198.51.100.190", hostGateway) },
		func() { w.run("gamma", "-p", "8090:80") },
	)
	w.readContainers()
	await("alpha", byName, "host sees alpha")
	await("alpha", "name/host.docker.internal:8090", "gamma sees alpha")

	e.net(t, "ip", "addr", "add", host4+"/24", "dev", "lan0")
	e.net(t, "ip", "addr", "add", host6+"/64", "dev", "lan0", "nodad")
	await("alpha", "host:7000", "host sees alpha")
	await("alpha", "host6:7000", "host sees alpha")
	await("host", "alpha:80", "alpha sees host")
	await("host", "alpha6:80", "alpha sees host")

	const moved = "198.51.100.77"
	w.learn("moved", moved)
	e.net(t, "ip", "addr", "del", host4+"/24", "dev", "lan0")
	e.net(t, "ip", "addr", "add", moved+"/24", "dev", "lan0")
	await("alpha", "moved:7000", "host sees alpha")
	await("alpha", "moved:8090", "gamma sees alpha")
	await("host", "alpha:80", "alpha sees moved")
	w.check("",
		probe{name: "one MAC for the host", run: arping("client", moved), want: cardMAC(host4)},
		probe{name: "built-in driver, to the host", run: ping("beta", "moved"), want: "no answer"},
		probe{name: "built-in driver, to host-gateway", run: dial("beta", "tcp", byName), want: "timeout"})

	e.must(t, "network", "connect", "bridge", "alpha") // A route to host-gateway would conflict with this subnet.
	e.must(t, "rm", "-f", "alpha", "beta", "gamma")
	w.boxes = nil
	waittest.For(t, "the idle network releases its parent", func() error {
		for _, l := range e.links(t) {
			if strings.HasPrefix(l.Name, "wf") {
				return fmt.Errorf("%s exists", l.Name)
			}
		}
		return nil
	})
	e.bridgeLAN(t)
	w.run("alpha", "--network", "lan", hostGateway)
	w.readContainers()
	await("alpha", "host:7000", "host sees alpha")
	await("alpha", byName, "host sees alpha")
	await("client", "alpha:80", "alpha sees client")
	w.close()
	e.checkClean(t)
}
