package upgradenotes

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestNotesNameHostsThatTunnelsReachPastTheVPN(t *testing.T) {
	netnstest.Enter(t).Exec("sh", "-ec", `ip link add eth0 type veth peer name vpn0
		ip addr add 192.0.2.1/24 dev eth0; ip addr add 10.9.0.1/24 dev vpn0
		ip link set eth0 up; ip link set vpn0 up; ip route add default via 192.0.2.254`)
	for _, c := range []struct{ setting, underlay, encrypted, member, want string }{
		{"vpn0", "10.9.0.1", "", "203.0.113.2", "`weft set UNDERLAY=vpn0,eth0`"},
		{"vpn0,eth0", "10.9.0.1", "", "203.0.113.2", ""},
		{"vpn0", "10.9.0.1", "wireguard", "203.0.113.2", ""},
		{"vpn0", "10.9.0.1", "", "10.9.0.2", ""},
		{"vpn0", "10.9.0.1", "", "192.0.2.2", ""},
		{"", "192.0.2.1", "", "203.0.113.2", ""},
	} {
		f := Facts{Settings: settings.Values{"UNDERLAY": c.setting}}
		f.Status.Networks = []status.Network{{VNI: 7, Underlay: netip.MustParseAddr(c.underlay), Options: map[string]string{"encrypted": c.encrypted}}}
		f.Status.Cluster.Peers = []cluster.Peer{{Name: "host2", VTEP: netip.MustParseAddr(c.member), Networks: []uint32{7}}}
		if err := f.readVPNBypasses(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(findTunnelsPastVPN(f), "\n"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
