package driver

import (
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// addShim gives the host a macvlan or ipvlan of its own on the card, without a route.
func (h changingHost) addShim(kind string) {
	h.change("ip link add link lan0 name shim up type " + kind + `
		ip addr add 10.9.0.31/32 dev shim; ip addr add fd00:9::31/128 dev shim nodad`)
}

// publishWithoutHostAccess publishes port 80 of the container on net2, and checks that the port answers.
func (h changingHost) publishWithoutHostAccess(t *testing.T, box *netnstest.NS) {
	t.Helper()
	listenAt80(t, box)
	h.publish80(net2)
	rec := h.d.networks[net2].rec
	box.Exec("ip", "route", "add", rec.Hop4.String(), "dev", "eth0") // as weft publish does
	box.Exec("ip", "route", "add", rec.Hop6.String(), "dev", "eth0")
	wantReached(t, "the published port", true,
		connection{h.router, "10.9.0.10:8080"}, connection{h.router, "[fd00:9::10]:8080"}, connection{h.ns, "10.9.0.10:8080"})
}

func TestPublishedPortDoesNotOpenHostToLANContainer(t *testing.T) {
	for _, name := range []string{"macvlan bridge", "ipvlan l2", "ipvlan l3", "ipvlan l3s"} {
		t.Run(name, func(t *testing.T) {
			kind, mode, _ := strings.Cut(name, " ")
			if kind == "ipvlan" {
				netnstest.Needs(t, kind)
			}
			h := newChangingHost(t, kind)
			_, err := h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net1})
			h.ok("DeleteNetwork", err)
			h.change(addHostAddresses)
			h.addShim(kind + " mode " + mode)
			h.networkWith(net2, map[string]any{"mode": kind, kind + "_mode": mode, "parent": "lan0", "probe": "false"})
			listenAt80(t, h.behindBridge(t, "docker0", "8"))
			h.sh(`for chain in PREROUTING OUTPUT; do
				iptables-nft -t nat -A $chain -p tcp --dport 8088 -j DNAT --to 10.8.0.2:80; done`) // a port of the engine's
			box, _ := h.run(t, net2, ep1, "20")
			sibling, _ := h.run(t, net2, ep2, "21")
			listenAt80(t, sibling)
			listenAt80(t, h.router)
			h.publishWithoutHostAccess(t, box)
			if kind == "ipvlan" { // The parent answers no ARP of its ipvlans, and in the modes l3 and l3s none for them.
				for _, subnet := range []string{"10.9.0.", "fd00:9::"} {
					box.Exec("ip", "neigh", "replace", subnet+"10", "lladdr", "02:00:00:00:00:10", "dev", "eth0")
					h.router.Exec("ip", "neigh", "replace", subnet+"20", "lladdr", "02:00:00:00:00:10", "dev", "eth0")
				}
			}

			var toHost []connection
			for _, to := range []string{"10.9.0.10:22", "10.9.0.10:8088", "[fd00:9::10]:22", "10.9.0.31:22", "10.9.0.31:8088", "[fd00:9::31]:22"} {
				toHost = append(toHost, connection{box, to})
			}
			wantReached(t, "the LAN", true, connection{box, "10.9.0.1:80"}, connection{box, "10.9.0.21:80"}, connection{h.router, "10.9.0.20:80"})
			wantReached(t, "the host", false, toHost...)
			h.idle("publish")

			h.sh("ip route add 10.9.0.20 dev shim")
			wantReached(t, "with a route through the shim", true, connection{box, "10.9.0.31:22"})
		})
	}
}

func TestShimWithRouteKeepsHostReachableAfterPublish(t *testing.T) {
	tiertest.OnlyAll(t, "takes seconds")
	for name, route := range map[string]string{"range": "10.9.0.16/28", "host route": "10.9.0.20/32"} {
		t.Run(name, func(t *testing.T) {
			h := newChangingHost(t, "macvlan")
			h.change(addHostAddresses)
			h.addShim("macvlan mode bridge")
			h.sh("ip route add " + route + " dev shim; ip route add fd00:9::20/124 dev shim")
			h.network(net2, "macvlan", "false")
			box, _ := h.run(t, net2, ep1, "20")
			toHost := []connection{{box, "10.9.0.31:22"}, {box, "[fd00:9::31]:22"}}
			wantReached(t, "without a port", true, toHost...)
			h.publishWithoutHostAccess(t, box)
			wantReached(t, "with a port", true, toHost...)
			h.restart()
			h.idle("restart")
			wantReached(t, "after a restart", true, toHost...)

			h.change("ip -4 route flush dev shim; ip route append 10.9.0.0/24 dev shim; ip route del fd00:9::20/124")
			wantReached(t, "the card's route comes first", false, toHost...)
		})
	}
}
