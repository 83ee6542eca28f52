//go:build e2e

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestPublishedPortsServeHomeLAN publishes the ports of a home server, with the built-in bridge beside weft.
func TestPublishedPortsServeHomeLAN(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t, "engine.source="+e.socket())
	e.oursNetwork(t, "home", "--subnet", "10.201.0.0/24")
	t.Run("late address", func(t *testing.T) { checkLateAddress(newWorld(t, e, ours)) })
	t.Run("broadcast", func(t *testing.T) { checkBroadcasts(newWorld(t, e, ours)) })
	e.must(t, "network", "rm", "home")
	e.checkClean(t)
}

// checkLateAddress starts a container before the host has the addresses of its ports.
func checkLateAddress(w *world) {
	const late4, late6 = "198.51.100.77", "2001:db8:1::77"
	defer w.close()
	w.learn("late", late4)
	w.learn("late6", late6)
	_, err := w.e.docker("run", "--rm", "-p", late4+":53:53", image, "/probe", "facts")
	w.Logf("the built-in bridge: %v", err)

	w.run("pihole", "--network", "home", "-p", late4+":53:53/udp", "-p", "["+late6+"]:53:53/udp", "-p", late4+"::80")
	w.says("publish pihole "+late4+":8080:80", "This host does not have "+late4)
	w.e.killPlugin(w)
	w.e.waitPlugin(w)
	w.e.must(w, "restart", "pihole")
	waittest.For(w, "the remembered port", func() error {
		if out := w.says("status", "pihole"); !strings.Contains(out, late4+":8080->80") {
			return errors.New(out)
		}
		return nil
	})
	w.says("status", "pihole: a published port waits")
	w.says("doctor", late4+":53->53/udp")

	w.e.net(w, "ip", "addr", "add", late4+"/24", "dev", "lan0")
	w.e.net(w, "ip", "addr", "add", late6+"/64", "dev", "lan0", "nodad")
	w.reaches("remembered port", "late:8080", "pihole sees client")
	w.check("with the addresses",
		probe{name: "IPv4", run: dial("client", "udp", "late:53", "-wait", patience()), want: "pihole sees client"},
		probe{name: "IPv6", run: dial("client", "udp", "late6:53", "-wait", patience()), want: "pihole sees 10.201.0.1"},
	)
	if out := w.says("status", "pihole"); strings.Contains(out, "waits") {
		w.Errorf("with the addresses:\n%s", out)
	}
	w.says("unpublish pihole "+late4+":8080", "unpublished")
}

// checkBroadcasts looks for media servers as Jellyfin's clients do.
func checkBroadcasts(w *world) {
	defer w.close()
	w.all(
		func() { w.run("jellyfin", "--network", "home", "-p", "7359:53/udp") },
		func() { w.run("builtin", "-p", "7360:53/udp") },
	)
	w.e.lan.client.net(w, "ip", "route", "add", "255.255.255.255", "dev", "lan0")
	for _, to := range []string{"255.255.255.255", "198.51.100.255"} {
		if got := w.dialFrom("client", "broadcast", "name/"+to+":7359", "-wait", patience()); !strings.HasPrefix(got, "jellyfin sees") {
			w.Errorf("%s: %s", to, got)
		}
		// The result depends on the engine: 20.10 answers, 28 does not.
		w.Logf("%s with the built-in bridge: %s", to, w.dialFrom("client", "broadcast", "name/"+to+":7360"))
	}
	w.e.setPolicy(w, "home", "policy=closed\nallow host -> *\n")
	if got := w.dialFrom("client", "broadcast", "name/255.255.255.255:7359"); got != "timeout" {
		w.Errorf("with a policy that allows only the host: %s", got)
	}
	w.e.setPolicy(w, "home", "policy=closed\nallow "+client4+"/32 -> * udp 53\n")
	if got := w.dialFrom("client", "broadcast", "name/255.255.255.255:7359", "-wait", patience()); !strings.HasPrefix(got, "jellyfin sees") {
		w.Errorf("with a policy that allows the client: %s", got)
	}
}
