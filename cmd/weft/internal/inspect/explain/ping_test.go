package explain

import (
	"strings"
	"testing"
)

func TestLossRemarkNamesLowestLayerWithSomeLosses(t *testing.T) {
	for _, c := range []struct {
		underlay, tunnel uint64 // answered probes, of three
		want             string
	}{
		{3, 3, ""},
		{0, 3, ""}, // a firewall drops pings
		{2, 1, "host to host2: the underlay layer lost 1 of 3 probes"},
		{3, 1, "host to host2: the tunnel layer lost 2 of 3 probes"},
	} {
		remark := lossRemark([]Layer{
			{Name: "underlay", From: "host", To: "host2", Sent: 3, Answered: c.underlay},
			{Name: "tunnel", From: "host", To: "host2", Sent: 3, Answered: c.tunnel},
		})
		if got, _, _ := strings.Cut(remark, ";"); got != c.want {
			t.Errorf("%d and %d answers: got %q, want %q", c.underlay, c.tunnel, got, c.want)
		}
	}
}
