package gateway

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestChooseRouterTrustsLeaseOnlyWithSecondSign(t *testing.T) {
	ip := netip.MustParseAddr
	first, present, other, outside := ip("10.0.0.1"), ip("10.0.0.2"), ip("10.0.0.3"), ip("10.9.0.1")
	type routers = []netip.Addr
	for name, c := range map[string]struct {
		leased netip.Addr
		host   routers
		want   RouterChange
	}{
		"nothing known":          {},
		"lease is unchanged":     {present, routers{other}, RouterChange{}},
		"lease and host agree":   {other, routers{other}, RouterChange{To: other}},
		"lease alone":            {other, routers{present}, RouterChange{To: other, IfPresentSilent: true}},
		"first router is back":   {first, nil, RouterChange{To: first}},
		"first one was replaced": {first, routers{present}, RouterChange{To: first, IfPresentSilent: true}},
		"routers are off-link":   {outside, routers{outside}, RouterChange{}},
		"host alone":             {host: routers{outside, other}, want: RouterChange{To: other, HostOnly: true}},
		"host has both routers":  {host: routers{other, present}},
	} {
		got := ChooseRouter(Routers{Subnet: netip.MustParsePrefix("10.0.0.0/24"), First: first, Present: present, Leased: c.leased, Host: c.host})
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestRouterRecordStaysCompatible(t *testing.T) {
	compattest.Stored(t, "router", RouterRecord{})
}
