package driver

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

func TestHostAccessIsStableBesideOtherMacvlans(t *testing.T) {
	tiertest.OnlyAll(t, "takes seconds")
	const stacked = "ip link add card0 up type veth peer name lan1; ip link add link card0 name lan0 mtu 1400 up type macvlan mode bridge"
	for name, c := range map[string]struct {
		links     string
		elsewhere bool
	}{
		"parent is a macvlan":       {links: stacked + "; ip addr add 10.7.0.10/24 dev card0"},
		"ipvlan":                    {links: strings.Replace(stacked, "macvlan mode bridge", "ipvlan mode l2", 1)},
		"card in another namespace": {links: stacked, elsewhere: true},
		"shim on the parent": {links: `ip link add lan0 mtu 1400 up type veth peer name lan1; ip link add link lan0 name shim up type macvlan mode bridge
			ip addr add 10.9.0.31/32 dev shim; ip route add 10.9.0.16/28 dev shim`},
	} {
		t.Run(name, func(t *testing.T) {
			kind := "macvlan"
			if name == "ipvlan" {
				kind = name
				netnstest.Needs(t, kind)
			}
			h := changingHost{ns: netnstest.Enter(t), router: netnstest.New(t)}
			h.sh("ip link set lo up; " + c.links)
			h.router.Take("lan1", "eth0", netip.MustParsePrefix("10.9.0.1/24"))
			if c.elsewhere {
				netnstest.New(t).Take("card0", "eth0")
				h.sh("ip link set lan0 up")
			}
			l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "[::]:22")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = l.Close() })
			h.machine = newHost(t)
			h.network(net1, kind, "true")
			box, _ := h.run(t, net1, ep1, "20")
			if link := box.Exec("ip", "link", "show", "eth0"); !strings.Contains(link, "mtu 1400") {
				t.Errorf("the container lacks the parent's MTU: %s", link)
			}
			h.change("ip addr add 10.9.0.10/24 dev lan0")
			route := h.sh("ip route show 10.9.0.20")
			if !strings.Contains(route, "src 10.9.0.10") {
				t.Fatalf("the route lacks the parent's late address: %s", route)
			}
			wantReached(t, "the host", true, connection{box, "10.9.0.10:22"})

			own := strings.Fields(route)[2]
			index := func() string { return strings.Fields(h.sh("ip link show " + own))[0] }
			before := index()
			h.sh("ip link set " + own + " alias ''") // Earlier releases set none.
			h.restart()
			if idle, err := (&pass{d: h.d}).idle(t.Context()); !idle || err != nil || index() != before {
				t.Errorf("after a restart: idle %t, %v; index %s, was %s", idle, err, index(), before)
			}
			if err := h.kernel.RemoveSubInterface(t.Context(), "lan0", netip.MustParseAddr("10.9.0.20")); err != nil {
				t.Error(err)
			}
		})
	}
}
