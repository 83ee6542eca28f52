package hostdns

import (
	"testing"

	"github.com/weftnet/weft/internal/resolver"
)

func TestProbeNamesDifferFromContainerNames(t *testing.T) {
	for name, want := range map[string]bool{resolver.NewProbeName("backend"): true, "weft-probe-1.backend": false, "web.weft-probe-0123abcd.test": false} {
		if resolver.IsProbeName(name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}
