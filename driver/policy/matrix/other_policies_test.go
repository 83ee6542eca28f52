package matrix

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestConnectionNeedsPoliciesOfBothHosts(t *testing.T) {
	container := func(name, group, host, addr string) Member {
		return Member{Names: []string{name}, Groups: []string{group}, Host: host, Addrs: []netip.Addr{netip.MustParseAddr(addr)}}
	}
	n := Network{
		ID: "n1", VNI: 40, Policy: "policy=closed\nallow web -> db tcp 80,81",
		OtherPolicies: []OtherPolicy{{Hosts: []string{"h2"}, Policy: "policy=closed\nallow web -> db tcp 80,82"}},
		Members: []Member{
			container("web1", "web", "", "10.1.0.2"), container("web2", "web", "h2", "10.1.0.3"),
			container("db2", "db", "h2", "10.1.0.4"), container("db3", "db", "h3", "10.1.0.5"),
		},
	}
	for _, c := range []struct {
		from, to  string
		port      uint16
		refusedBy string
	}{
		{"web1", "db2", 80, ""},
		{"web1", "db2", 81, "policy=closed on h2"},
		{"web1", "db2", 82, "policy=closed on this host"},
		{"web2", "db2", 82, ""},
		{"web1", "db3", 81, ""},
		{"web2", "db3", 81, "policy=closed on h2"},
	} {
		a, err := Ask([]Network{n}, Question{From: c.from, To: c.to, Proto: datapath.TCP, Port: c.port})
		if err != nil || a.Allowed != (c.refusedBy == "") || !a.Allowed && a.By != c.refusedBy {
			t.Errorf("%s to %s:%d: %+v, %v", c.from, c.to, c.port, a, err)
		}
	}
}
