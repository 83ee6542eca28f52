package explain

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestUnknownNameOnOverlayWithoutDNSLeadsToUpdate(t *testing.T) {
	src := Sources{Engine: &engine.Engine{Networks: []engine.Network{{ID: "n1", Name: "red"}}}}
	for mode, want := range map[string]string{"overlay": "on each host: weft network update red -o dns=true", "bridge": "no such container"} {
		l := lookup{networks: []status.Network{{ID: "n1", Mode: mode}}}
		if got := l.withDNSHint(src, errNoContainer).Error(); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want it to end with %q", mode, got, want)
		}
	}
}
