package doctor

import (
	"slices"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

func TestBuiltInDriverWithoutGratuitousARPIsReported(t *testing.T) {
	for _, c := range []struct {
		version, driver, ipam string
		want                  bool
	}{
		{"29.6.2", "bridge", "weft:latest", true},
		{"28.5.2", "macvlan", "weft:latest", true},
		{"26.1.5", "macvlan", "weft:latest", false},
		{"29.6.2", "ipvlan", "weft:latest", false},
		{"29.6.2", "weft:latest", "weft:latest", false},
		{"29.6.2", "bridge", "default", false},
	} {
		n := engine.Network{ID: "1a2b3c4d5e6f", Name: "lan", Driver: c.driver}
		n.IPAM.Driver = c.ipam
		findings := factsWithNetworks(c.version, n).Findings()
		got := slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Code == health.ARPUnannounced })
		if got != c.want {
			t.Errorf("%+v: reported %t", c, got)
		}
	}
}
