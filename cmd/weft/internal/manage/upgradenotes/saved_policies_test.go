package upgradenotes

import (
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestUpgradeNamesPoliciesThatWillReturn(t *testing.T) {
	n := engine.Network{ID: "n", Name: "shop",
		Options: map[string]string{"policy": "closed", "allow": "lan -> * tcp 80,81"}}
	for allowed, want := range map[string]string{"80": "gets that policy back", "80,82": "refuses its containers", "80,81": "", "80-90": ""} {
		p := matrix.Network{ID: "n", Policy: "policy=closed\nallow lan -> * tcp " + allowed, Set: time.Unix(1, 0)}
		got := strings.Join(findPoliciesThatReturn(Facts{Networks: []engine.Network{n}, Policies: []matrix.Network{p}}), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("ports %s: got %q, want %q", allowed, got, want)
		}
	}
}

func TestUpgradeNamesPolicyThatWillNeedDriverEgress(t *testing.T) {
	f := Facts{
		Networks: []engine.Network{{ID: "n", Name: "shop"}},
		Policies: []matrix.Network{{ID: "n", Policy: "policy=closed", Set: time.Unix(1, 0)}},
	}
	for egress, want := range map[record.Egress]bool{record.EgressEngine: true, record.EgressDriver: false} {
		f.Status.Networks = []status.Network{{ID: "n", Egress: egress}}
		if got := strings.Join(findPoliciesThatReturn(f), "\n"); strings.Contains(got, "refuses its containers") != want {
			t.Errorf("egress=%s: got %q", egress, got)
		}
	}
}
