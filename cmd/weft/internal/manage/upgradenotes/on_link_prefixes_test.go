package upgradenotes

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/engine"
)

func TestNoteNamesOnlyPoliciesThatAPublicPrefixCloses(t *testing.T) {
	for _, c := range []struct {
		policy, address string
		ipv6, want      bool
	}{
		{"egress_policy=internet", "2a00:1::5/64", true, true},
		{"deny * -> lan tcp 22", "2a00:1::5/64", true, true},
		{"policy=closed; allow internet -> web", "2a00:1::5/64", false, true},
		{"egress_policy=internet", "2a00:1::5/64", false, false},
		{"egress_policy=internet", "fd00:1::5/64", true, false},
		{"egress_policy=lan", "2a00:1::5/64", true, false},
		{"policy=closed; allow lan -> web", "2a00:1::5/64", true, false},
		{"policy=closed; allow lan,internet -> web", "2a00:1::5/64", true, false},
	} {
		n := engine.Network{ID: "n1", Name: "iot",
			EnableIPv6: c.ipv6}
		notes := findClosedOnLinkPrefixes(Facts{
			Networks: []engine.Network{n}, Policies: []matrix.Network{{ID: "n1", Policy: c.policy}},
			Links: []hostinfo.Link{{Addrs: []netip.Prefix{netip.MustParsePrefix(c.address)}}},
		})
		if got := strings.Contains(strings.Join(notes, ""), "network iot: its policy treats 2a00:1::/64"); got != c.want || !got && notes != nil {
			t.Errorf("%+v: got %q", c, notes)
		}
	}
}
