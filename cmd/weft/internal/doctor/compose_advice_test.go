package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

func TestRemedyHasYAMLOnlyForComposeNetwork(t *testing.T) {
	for version, want := range map[string]string{"": "-d weft:latest", "2.40.3": "`driver: weft:latest`"} {
		n := engine.Network{ID: "1a2b3c4d5e6f", Name: "shop_lan", Driver: "macvlan"}
		n.IPAM.Driver = "weft:latest"
		n.Labels.ComposeVersion = version
		list := factsWithNetworks("29.6.2", n).Findings()
		if !slices.ContainsFunc(list, func(x health.Finding) bool { return strings.Contains(x.Do, want) }) {
			t.Errorf("Compose %q: no %s in %v", version, want, list)
		}
	}
}
