package matrix

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

func TestVerdictsAdmitThatTenantEgressBypassesThePolicy(t *testing.T) {
	member := func(name, addr string) Member {
		return Member{Names: []string{name}, Groups: []string{name}, Addrs: []netip.Addr{netip.MustParseAddr(addr)}}
	}
	closed := policy.Policy{Closed: true, Egress: policy.EgressNone}
	list := []Network{
		{ID: "g", Tenant: "g", EngineEgress: true, Policy: closed.String(), Members: []Member{member("web", "10.0.0.2"), member("db", "10.0.0.3")}},
		{ID: "plain", Members: []Member{member("other", "10.1.0.2")}},
	}
	for question, allowed := range map[string]bool{
		"db lan icmp": true, "lan db tcp 80": true, "lan db icmp": false, "db web tcp 80": false, "db other tcp 80": false,
	} {
		words := strings.Fields(question)
		proto, port, err := ParsePorts(words[2:])
		if err != nil {
			t.Fatal(err)
		}
		if a, err := Ask(list, Question{words[0], words[1], proto, port}); err != nil || a.Allowed != allowed {
			t.Errorf("%s: %+v, %v", question, a, err)
		}
	}
	if cells, err := list[0].Matrix(); err != nil || !slices.Contains(cells, Cell{"db", "lan", "egress=engine"}) {
		t.Errorf("cells %v, %v", cells, err)
	}
}

func TestVerdictsClaimNoPathThatEngineEgressBypasses(t *testing.T) {
	closed := policy.Policy{Closed: true, Egress: policy.EgressNone}.String()
	members := []Member{
		{Names: []string{"old"}, Groups: []string{"front"}, EngineEgress: true},
		{Names: []string{"new"}, Groups: []string{"back"}},
		{Names: []string{"far"}, Groups: []string{"back"}, Host: "h2"},
		{IsHost: true, Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.9")}},
	}
	const bypass = "egress=engine, which bypasses the policy"
	for _, c := range []struct {
		engineEgress bool
		from, to, by string
	}{
		{true, "new", "internet", bypass},
		{true, "host", "back", bypass},
		{true, "lan", "new", bypass + ", if the port is published"},
		{true, "old", "new", "policy=closed"},
		{true, "10.0.0.9", "new", "policy=closed"},
		{false, "old", "internet", bypass},
		{false, "front", "internet", bypass},
		{false, "new", "internet", "egress_policy=none"},
		{false, "far", "internet", "egress_policy=none, unless host h2 has egress=engine"},
	} {
		n := Network{ID: "blue", VNI: 7, EngineEgress: c.engineEgress, Policy: closed, Members: members}
		a, err := Ask([]Network{n}, Question{c.from, c.to, datapath.TCP, 80})
		if err != nil || a.By != c.by || a.Allowed != strings.HasPrefix(c.by, bypass) {
			t.Errorf("%+v: got %+v, %v", c, a, err)
		}
	}
	ofSwarm := Network{ID: strings.Repeat("s", 25), VNI: 7, Policy: closed, Members: members}
	if a, err := Ask([]Network{ofSwarm}, Question{"lan", "new", datapath.TCP, 80}); err != nil || !strings.Contains(a.By, "ingress") {
		t.Errorf("in a swarm: got %+v, %v", a, err)
	}
	cells, err := Network{ID: "blue", Policy: closed, Members: members}.Matrix()
	if err != nil || !slices.Contains(cells, Cell{"front", "lan", "egress=engine"}) || !slices.Contains(cells, Cell{"back", "lan", "none"}) {
		t.Errorf("cells %v, %v", cells, err)
	}
}
