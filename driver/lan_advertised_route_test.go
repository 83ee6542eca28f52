package driver

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/handover"
)

func TestNewClosedLANNetworkHasNoIPv6BesideRouter(t *testing.T) {
	const open, closed = `{"mode":"macvlan","parent":"eth0"}`, `{"mode":"macvlan","parent":"eth0","egress":"none"}`
	internal := strings.Replace(createDual(open), `"Options":{`, `"Options":{"com.docker.network.internal":true,`, 1)
	r := newRig(t)
	accepts := func(body string) {
		t.Helper()
		r.must("CreateNetwork", body)
		r.deleteNetwork(net1)
	}
	r.host.routers["eth0"] = []netip.Addr{netip.MustParseAddr("10.1.0.1")}
	accepts(internal)

	r.host.routers["eth0"] = append(r.host.routers["eth0"], netip.MustParseAddr("fe80::1"))
	r.refused("CreateNetwork", internal, "fe80::1 on eth0", "in spite of --internal")
	r.refused("CreateNetwork", createDual(closed), "in spite of egress=none")
	accepts(createDual(open))
	accepts(createNetwork(net1, "10.1.0.0/24", closed))
	accepts(createDual(`{"mode":"ipvlan","ipvlan_mode":"l3","parent":"eth0","egress":"none"}`))

	r.d.ExpectSuccessor(handover.Successor{})
	accepts(internal)
}
