package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/engine"
)

func TestNoteNamesPoliciesThatCloseFurtherAddressesOfHosts(t *testing.T) {
	web, otherHost := matrix.Member{Groups: []string{"web"}}, matrix.Member{IsHost: true, Host: "b"}
	for _, c := range []struct {
		policy, bridge string
		members        []matrix.Member
		want           string
	}{
		{"deny * -> host tcp 22", "", []matrix.Member{web, otherHost}, "weft expose"},
		{"deny * -> host tcp 22", "", []matrix.Member{web}, ""},
		{"deny web -> db", "", []matrix.Member{web, otherHost}, ""},
		{"policy=closed", "br0", []matrix.Member{web}, "from the router"},
		{"deny web -> db", "br0", []matrix.Member{web}, ""},
	} {
		n := engine.Network{ID: "n1", Name: "shop"}
		n.EnableIPv6, n.Options = true, map[string]string{"bridge": c.bridge}
		notes := findClosedHostAddresses(Facts{Networks: []engine.Network{n}, Policies: []matrix.Network{{ID: "n1", Policy: c.policy, Members: c.members}}})
		if got := strings.Join(notes, ""); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, notes)
		}
	}
}
