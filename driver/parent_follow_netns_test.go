package driver

import (
	"net"
	"net/netip"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestRoutedAndVLANNetworksFollowCard(t *testing.T) {
	for kind, c := range map[string]struct {
		options                  map[string]any
		router, renamed, bridged string
	}{
		"ipvlan": {
			map[string]any{"mode": "ipvlan", "ipvlan_mode": "l3", "parent": "eth7"},
			"ip route add 10.9.0.0/24 via 10.7.0.10", "enp1s0", "br0",
		},
		"vlan": {
			map[string]any{"mode": "macvlan", "parent": "eth7.10", "probe": "false"},
			"ip link add link eth0 name v10 up type vlan id 10; ip addr add 10.9.0.1/24 dev v10", "eth7.10", "eth7.10",
		},
	} {
		t.Run(kind, func(t *testing.T) {
			netnstest.Needs(t, kind)
			h := changingHost{ns: netnstest.Enter(t), router: netnstest.New(t)}
			h.sh("ip link set lo up; ip link add eth7 up type veth peer name lan1")
			h.router.Take("lan1", "eth0", netip.MustParsePrefix("10.7.0.1/24"))
			h.router.Exec("sh", "-ec", c.router)
			h.router.Do(func() {
				l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp4", ":22")
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(func() { _ = l.Close() })
			})
			h.machine = newHost(t)
			_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
				NetworkID: net1, Options: map[string]any{"com.docker.network.generic": c.options},
				IPv4Data: []*wire.IPAMData{{Pool: "10.9.0.0/24"}}, IPv6Data: []*wire.IPAMData{{Pool: "fd00:9::/64"}},
			})
			h.ok("CreateNetwork", err)
			works := func(link string) {
				t.Helper()
				h.router.Exec("ip", "neigh", "flush", "all")
				box, remove := h.run(t, net1, ep1, "20")
				wantReached(t, "on "+link, true, connection{box, "10.7.0.1:22"})
				h.wantParent(link, "")
				remove()
				h.idle("on " + link)
			}

			// As after a reboot, weft's VLAN interface is gone. The host's own one has the card's MAC address.
			h.sh(`ip link del eth7.10 || true; ip link set eth7 down; ip link set eth7 name enp1s0 up
				ip link add link enp1s0 name guests up type vlan id 30; ip addr add 10.6.0.10/24 dev guests`)
			h.change("ip addr add 10.7.0.10/24 dev enp1s0")
			works(c.renamed)

			h.change("ip link set enp1s0 down; ip link set enp1s0 name enp2s0 up")
			h.change("ip link add br0 up type bridge; ip addr flush dev enp2s0; ip link set enp2s0 master br0; ip addr add 10.7.0.10/24 dev br0")
			h.restart()
			works(c.bridged)
		})
	}
}
