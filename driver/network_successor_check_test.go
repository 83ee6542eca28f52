package driver

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/handover"
)

func TestSuccessorIsCheckedWithoutItsPredecessor(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"com.docker.network.bridge.name":"shop0"}`))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"com.docker.network.bridge.name":"other0"}`))
	r.host.addressed = map[string][]netip.Prefix{"br-docker": {netip.MustParsePrefix("10.3.0.1/24")}}
	for _, c := range []struct{ subnet, option, bridge, want string }{
		{"10.1.0.0/24", "com.docker.network.bridge.name=shop0", "", "<nil>"},
		{"10.1.0.0/24", "com.docker.network.bridge.name=other0", "", "belongs to network"},
		{"10.1.0.0/24", "dns=true", "", "only Docker knows the names"},
		{"10.1.0.0/24", "bridge=br9", "", "bridge br9 does not exist"},
		{"10.2.0.0/24", "mtu=1400", "", "overlaps"},
		{"10.3.0.0/24", "mtu=1400", "", "this host is in"},
		{"10.3.0.0/24", "mtu=1400", "br-docker", "<nil>"},
	} {
		key, value, _ := strings.Cut(c.option, "=")
		pool := netip.MustParsePrefix(c.subnet)
		err := r.d.CheckSuccessor(t.Context(), handover.CheckRequest{
			Predecessor: net1, Bridge: c.bridge, Options: map[string]string{key: value},
			Subnets: []handover.Subnet{{Pool: pool, Gateway: pool.Addr().Next()}}, Docker: 29,
		})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	if _, created := r.d.networkRecord(successorID); created {
		t.Error("the check has created a network")
	}
}
