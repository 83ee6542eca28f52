package policy

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestOnLinkPrefixCountsAsLANForClosingOnly(t *testing.T) {
	web, nas := Party{Member: true, Groups: []string{"web"}}, Party{Addr: netip.MustParseAddr("2a00:1::7")}
	for _, c := range []struct {
		policy  string
		out, in bool
	}{
		{"egress_policy=internet", false, true},
		{"egress_policy=lan", false, true},
		{"deny * -> lan; deny lan -> *", false, false},
		{"deny * -> internet; deny internet -> *", false, false},
		{"deny * -> lan udp", true, true},
		{"policy=closed; allow lan -> web; allow web -> lan", false, false},
		{"policy=closed; allow internet -> web; allow web -> internet", false, false},
		{"policy=closed; allow lan,internet -> web; allow web -> lan tcp; allow web -> internet tcp 80", true, true},
		{"policy=closed; egress_policy=internet; allow 2a00:1::/64 -> web; allow web -> 2a00:1::7", true, true},
	} {
		p, err := Parse(c.policy)
		if err != nil {
			t.Fatal(err)
		}
		p = p.WithOnLink(prefixes("2a00:1::/64"))
		out, in := p.Decide(web, nas, datapath.TCP, 80), p.Decide(nas, web, datapath.TCP, 80)
		if out.Allowed != c.out || in.Allowed != c.in {
			t.Errorf("%s: to the prefix %v, from it %v; want %t and %t", c.policy, out, in, c.out, c.in)
		}
	}
}
