package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

func TestOnlyARouteThatBansOneAddressIsDeleted(t *testing.T) {
	for route, deleted := range map[string]bool{"192.0.2.9/32": true, "192.0.2.0/24": false} {
		f := facts()
		f.From, f.Outcome = Side{Kind: Address, Name: far.String(), Addr: far}, nettrace.Silent
		f.Seen = map[Where][]nettrace.Seen{AtHost: passes(false, "arrived", "forwarding", "forwarded", "left")}
		f.Back = nettrace.Route{Error: "no route"}
		f.mainRoutes = map[netip.Addr]nettrace.MainRoute{far: {Rejects: "blackhole", To: netip.MustParsePrefix(route)}}
		a := Explain(f)
		wantText(t, a.Minimal()+": "+a.Why, `no-way-back host: this host has the route "blackhole `+route)
		if strings.Contains(a.Do, "ip route del blackhole "+route) != deleted {
			t.Errorf("%s: %s", route, a.Do)
		}
	}
}
