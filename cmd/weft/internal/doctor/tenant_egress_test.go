package doctor

import (
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

func TestTenantsBypassedPolicyAndRatesAreReported(t *testing.T) {
	for _, x := range []struct {
		egress        record.Egress
		policy, rates string
		want          int
	}{
		{record.EgressEngine, "closed", "", 1},
		{record.EgressEngine, "", "rate_out=1mbit", 1},
		{record.EgressEngine, "", "", 0},
		{record.EgressNone, "closed", "rate_out=1mbit", 0},
	} {
		p := Plugin{Host: hoststatus.Empty()}
		p.Networks = []status.Network{{ID: "red", Egress: x.egress, Options: map[string]string{"tenant": "red", "policy": x.policy}}}
		p.Endpoints = []status.Endpoint{{Network: "red", Rates: x.rates}}
		if found := checkTenantEgress(Facts{Plugins: []Plugin{p}}); len(found) != x.want {
			t.Errorf("%v: found %v", x, found)
		}
	}
}
