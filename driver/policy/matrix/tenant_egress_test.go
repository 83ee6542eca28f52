package matrix

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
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
