package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestAllowedAddressWithPrefixLengthIsReported(t *testing.T) {
	for typed, want := range map[string]bool{"192.168.1.50/24": true, "192.168.1.0/24": false, "192.168.1.50": false} {
		p := Plugin{Host: hoststatus.Empty()}
		p.Endpoints = []status.Endpoint{{ID: "e1", Network: "lan", State: "up"}}
		f := Facts{
			Plugins:         []Plugin{p},
			EndpointOptions: map[string]map[string]string{"e1": {"allowed_addresses": typed}},
			Engine:          &engine.Engine{Containers: []engine.Container{{ID: "c1", Name: "vrrp", Endpoints: []engine.Endpoint{{ID: "e1"}}}}},
		}
		found := false
		for _, x := range f.Findings() {
			if x.Code == health.MisreadOption && x.Subject == "container vrrp" {
				found = strings.Contains(x.Detail, "write 192.168.1.50 for one address")
			}
		}
		if found != want {
			t.Errorf("allowed_addresses=%s: reported %t, want %t", typed, found, want)
		}
	}
}
