package driver

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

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

func TestUpdateMayKeepButNotAddWhatNewNetworksAreRefusedFor(t *testing.T) {
	const refused = "* -> 192.168.1"
	pool := netip.MustParsePrefix("10.1.0.0/24")
	type options = map[string]string
	for name, c := range map[string]struct {
		before, after options
		want          string
	}{
		"kept":                {options{"deny": refused}, options{"deny": refused, "mtu": "1400"}, "<nil>"},
		"added":               {options{}, options{"deny": refused}, "192.168.1.0/24"},
		"added beside a kept": {options{"deny": refused}, options{"deny": refused, "egress_allow": "10.0.0.x"}, "10.0.0.0/24"},
		"invalid anyway":      {options{"deny": refused}, options{"deny": refused, "bridge": "br9"}, "br9 does not exist"},
		"moved from Docker":   {nil, options{"deny": refused}, "192.168.1.0/24"},
	} {
		r := newMemoryRig(t, func(*testConfig) {})
		err := r.d.CheckSuccessor(t.Context(), handover.CheckRequest{
			Predecessor: net1, PredecessorOptions: c.before, Options: c.after,
			Subnets: []handover.Subnet{{Pool: pool, Gateway: pool.Addr().Next()}}, Docker: 29,
		})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestOnlyTheAnnouncedSuccessorCountsAsStored(t *testing.T) {
	const options, cause = `{"deny":"* -> 192.168.1"}`, "192.168.1.0/24"
	successor := handover.Successor{
		Options: map[string]string{"deny": "* -> 192.168.1"},
		Subnets: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")},
	}
	now := time.Now()
	r := newMemoryRig(t, func(*testConfig) {})
	r.d.now = func() time.Time { return now }
	r.d.ExpectSuccessor(successor)
	r.refused("CreateNetwork", createNetwork(net1, "10.2.0.0/24", options), cause)
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"deny":"web -> 192.168.1"}`), cause)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
	r.deleteNetwork(net1)
	r.refused("CreateNetwork", createNetwork(net2, "10.1.0.0/24", options), cause)

	r.d.ExpectSuccessor(successor)
	now = now.Add(successorTimeout + time.Second)
	r.refused("CreateNetwork", createNetwork(net2, "10.1.0.0/24", options), cause)
}
