package planfile

import (
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/ipamapi"
)

func TestPlanShowsCurrentHostName(t *testing.T) {
	p := planned(t, `{"networks": [{"subnet": "10.1.0.0/24", "hosts": {"id": "key"}}]}`)
	for _, name := range []string{"host1", "renamed host"} {
		if _, err := p.List(t.Context(), ipamapi.Request{Host: "id", HostName: name, Network: "10.1.0.0/24"}); err != nil {
			t.Fatal(err)
		}
		if a, err := p.Network(t.Context(), ipamapi.Request{Host: "id", Key: "key"}); a.Network != "10.1.0.0/24" {
			t.Errorf("the key no longer finds the network: %v", err)
		}
		if text, err := os.ReadFile(p.Path); !strings.Contains(string(text), `"id": "`+name+` key"`) {
			t.Errorf("%s %v", text, err)
		}
	}
}
