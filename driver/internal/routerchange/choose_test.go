package routerchange

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestChooseTrustsLeaseOnlyWithSecondSign(t *testing.T) {
	ip := netip.MustParseAddr
	first, present, other, outside := ip("10.0.0.1"), ip("10.0.0.2"), ip("10.0.0.3"), ip("10.9.0.1")
	type routers = []netip.Addr
	for name, c := range map[string]struct {
		leased netip.Addr
		host   routers
		want   Change
	}{
		"nothing known":          {},
		"lease is unchanged":     {present, routers{other}, Change{}},
		"lease and host agree":   {other, routers{other}, Change{To: other}},
		"lease alone":            {other, routers{present}, Change{To: other, IfPresentSilent: true}},
		"first router is back":   {first, nil, Change{To: first}},
		"first one was replaced": {first, routers{present}, Change{To: first, IfPresentSilent: true}},
		"routers are off-link":   {outside, routers{outside}, Change{}},
		"host alone":             {host: routers{outside, other}, want: Change{To: other, HostOnly: true}},
		"host has both routers":  {host: routers{other, present}},
	} {
		got := Choose(Facts{Subnet: netip.MustParsePrefix("10.0.0.0/24"), First: first, Present: present, Leased: c.leased, Host: c.host})
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestRecordStaysCompatible(t *testing.T) {
	compattest.Stored(t, "router", Record{})
}
