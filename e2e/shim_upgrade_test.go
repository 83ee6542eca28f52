//go:build e2e

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// releaseWithOpenShim is the last release in which a published port let a LAN container reach the host through a shim.
const releaseWithOpenShim = "0bd4ab39"

func TestUpgradeClosesHostToLANContainerWithoutShimRoute(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, t.Name())
	const shim, routed, unrouted = "198.51.100.31", "198.51.100.161", "198.51.100.165"
	h := newInstallHost(t, nil)
	h.Net(t, "ip", "link", "add", "link", "lan0", "name", "shim", "up", "type", "macvlan", "mode", "bridge")
	h.Net(t, "ip", "addr", "add", shim+"/32", "dev", "shim")
	h.Net(t, "ip", "route", "add", "198.51.100.160/30", "dev", "shim")
	h.Serve(t, "tcp:7000")
	wantDial := func(container, want string) {
		t.Helper()
		waittest.For(t, container+" dials the host, and gets "+want, func() error {
			out, _ := h.Docker("exec", container, "/probe", "dial", "tcp", shim+":7000") // The output has the error.
			if !strings.Contains(out, want) {
				return errors.New(out)
			}
			return nil
		})
	}
	earlier := releasetest.Bundle(t, releaseWithOpenShim)
	h.Must(t, "plugin", "create", harness.PluginName, earlier)
	h.Must(t, "plugin", "enable", harness.PluginName)
	h.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan")...)
	h.Run(t, "unrouted", "--network", "lan", "--ip", unrouted, "-p", "8080:80")
	h.Run(t, "routed", "--network", "lan", "--ip", routed, "-p", "8081:80")
	wantDial("unrouted", `"host"`)
	h.Sees(t, h.LAN.Client, harness.Host4+":8080", "unrouted")

	allowRouteMoves(h.Engine, 4) // two changes, with two containers
	stream := harness.StartStream(t, h.LAN.Client, harness.Host4+":8080")
	h.prints(t, "install", "+ weft upgrade")
	stream.Finish(t, "upgrade")
	wantDial("routed", `"host"`)
	wantDial("unrouted", "timeout")

	// The earlier release takes over the additional sets, and the xt form of the rules in FORWARD.
	before := h.Net(t, "iptables-nft", "-S", "FORWARD")
	stream = harness.StartStream(t, h.LAN.Client, harness.Host4+":8080")
	if out, err := runInstalled(h.Engine, "upgrade", earlier); err != nil {
		t.Fatalf("going back: %v\n%s", err, out)
	}
	wantDial("unrouted", `"host"`)
	stream.Finish(t, "going back")
	if after := h.Net(t, "iptables-nft", "-S", "FORWARD"); after != before {
		t.Errorf("going back changed FORWARD from\n%s\nto\n%s", before, after)
	}
}
