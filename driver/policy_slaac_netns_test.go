package driver

import (
	"net/netip"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// TestPolicyAppliesBetweenHostAndSLAACAddress gives a container on an existing bridge the address that it would derive
// from a router's advertisement.
func TestPolicyAppliesBetweenHostAndSLAACAddress(t *testing.T) {
	t.Parallel()
	host := testPeer{"host", netnstest.Enter(t), "10.1.0.1", "2a00:1::1"}
	web := testPeer{"web", netnstest.New(t), "10.1.0.2", "2a00:1::42:aff:fe01:2"}
	host.ns.Exec("sh", "-ec", "ip link set lo up; ip link add br0 address 02:00:00:00:00:01 type bridge; ip link set br0 up; "+
		"ip addr add 10.1.0.1/24 dev br0; ip addr add 2a00:1::1/64 dev br0 nodad")
	p := policed{newHost(t), map[string]testPeer{"host": host, "web": web}}
	_, err := p.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
		NetworkID: net1,
		Options: map[string]any{plugin.OptionGeneric: map[string]any{
			"bridge": "br0", "probe": "false", "policy": "closed", "allow": "* -> host tcp 80 udp 53 icmp; host -> * tcp 81 udp 54",
		}},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24"}}, IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64"}},
	})
	p.ok("CreateNetwork", err)
	_, err = p.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: ep1,
		Options: map[string]any{"mac": "02:42:0a:01:00:02"}, Interface: &wire.EndpointInterface{Address: "10.1.0.2/24", AddressIPv6: "fd00:1::2/64"}})
	p.ok("CreateEndpoint", err)
	joined, err := p.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: ep1, SandboxKey: sandboxKey})
	p.ok("Join", err)
	web.ns.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(web.v4+"/24"), netip.MustParsePrefix(web.v6+"/64"))
	host.listen(t)
	web.listen(t)

	both := []string{"host", "web"}
	p.matrix(t, both, both, "web host tcp 80", "web host udp 53", "web host icmp", "host web tcp 81", "host web udp 54")
	if saved := host.ns.Exec("nft", "list", "ruleset"); strings.Contains(saved, `""`) {
		t.Errorf("a set has an empty name of a link, which nft cannot load again:\n%s", saved)
	}
}
