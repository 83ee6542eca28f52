package doctor

import (
	"encoding/json"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
)

func TestDHCPServersAreSoughtOnRenamedParent(t *testing.T) {
	var h hoststatus.Host
	networks := `[{"link":"enp1s0","options":{"parent":"eth0"},"subnets":[{"pool":"10.9.0.0/24"}]}]`
	if err := json.Unmarshal([]byte(networks), &h.Networks); err != nil {
		t.Fatal(err)
	}
	for pool, want := range map[string]string{"10.9.0.0/24": "enp1s0", "10.8.0.0/24": "eth0"} {
		if got := presentLink(h, "eth0", pool); got != want {
			t.Errorf("pool %s: %s, want %s", pool, got, want)
		}
	}
}
