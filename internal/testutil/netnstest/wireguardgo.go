package netnstest

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// WireGuardGo connects two hosts with Debian's wireguard-go, which needs no WireGuard in the kernel. outside has the
// hosts' underlay addresses. Each host gets the interface wg0 with its address from inside, in a /24.
func WireGuardGo(tb testing.TB, hosts [2]*NS, outside, inside [2]netip.Addr) {
	tb.Helper()
	Program(tb, "wireguard-go")
	client, err := wgctrl.New()
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	var keys [2]wgtypes.Key
	for n := range keys {
		if keys[n], err = wgtypes.GeneratePrivateKey(); err != nil {
			tb.Fatal(err)
		}
	}
	for n, ns := range hosts {
		// wireguard-go names its control socket after the interface, so the name must be unique across all namespaces.
		name, port := fmt.Sprintf("wg%d-%d", os.Getpid(), n), 51820
		tb.Cleanup(func() { _ = os.Remove("/var/run/wireguard/" + name + ".sock") })
		ns.Start("wireguard-go", "-f", name)
		config := wgtypes.Config{PrivateKey: &keys[n], ListenPort: &port, Peers: []wgtypes.PeerConfig{{
			PublicKey: keys[1-n].PublicKey(), Endpoint: &net.UDPAddr{IP: outside[1-n].AsSlice(), Port: port},
			AllowedIPs: []net.IPNet{{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}},
		}}}
		waittest.For(tb, "wireguard-go takes its configuration", func() error { return client.ConfigureDevice(name, config) })
		ns.Exec("sh", "-ec", fmt.Sprintf("ip link set %s name wg0; ip addr add %s/24 dev wg0; ip link set wg0 up", name, inside[n]))
	}
}
