package matrix

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestRoutedRulesMatchOtherHostsByGroupAndAddress(t *testing.T) {
	const db, web, unadvertised = "10.44.0.1", "10.44.0.2", "10.44.0.3"
	n := Network{ID: "site", RoutedSubnets: []netip.Prefix{netip.MustParsePrefix("10.44.0.0/24")}, Members: []Member{
		{Groups: []string{"db"}, Addrs: []netip.Addr{netip.MustParseAddr(db)}},
		{Groups: []string{"web"}, Addrs: []netip.Addr{netip.MustParseAddr(web)}, Host: "there"},
	}}
	for _, c := range []struct {
		policy, from, to string
		want             bool
	}{
		{"policy=closed\nallow web -> db", web, db, true},
		{"policy=closed\nallow web -> db", unadvertised, db, false},
		{"policy=closed\nallow lan -> db", web, db, false},
		{"policy=closed\nallow lan -> db", unadvertised, db, true},
		{"policy=closed\nallow 10.44.0.0/24 -> *", web, db, true},
		{"policy=closed\nallow 10.44.0.0/24 -> *", db, web, true},
		{"policy=closed\nallow * -> 10.44.0.0/24", db, web, false},
		{"policy=closed\nallow web -> db", db, unadvertised, false},
		{"policy=closed\nallow db -> web", db, unadvertised, true},
		{"policy=closed\nallow lan -> web", db, unadvertised, true},
		{"policy=closed\nallow db -> " + unadvertised, db, unadvertised, true},
		{"egress_policy=internet", db, web, true},
		{"egress_policy=internet", db, unadvertised, false},
		{"deny db -> " + web, db, web, false},
		{"deny ops -> db", web, db, true},
		{"deny ops -> db", unadvertised, db, false},
		{"deny ops -> db", "lan", db, true},
	} {
		n.Policy = c.policy
		got, err := Ask([]Network{n}, Question{From: c.from, To: c.to, Proto: datapath.TCP, Port: 80})
		if err != nil || got.Allowed != c.want {
			t.Errorf("%q: %+v, %v", c.policy, got, err)
		}
	}
}
