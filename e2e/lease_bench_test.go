//go:build e2e

package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// BenchmarkStartLeased times docker run on the built-in macvlan with static pools and on weft's
// with addresses from the LAN's DHCP server, in turn. On weft's, a recreated container has the same
// address each time.
func BenchmarkStartLeased(b *testing.B) {
	e := harness.NewEngine(b, nil)
	e.InstallPlugin(b)
	s := e.LAN.DHCPHost(b)
	e.Must(b, slices.Concat([]string{"network", "create", "-d", "macvlan"}, lanArgs("198.51.100.128/27"), []string{"theirs"})...)
	e.LeaseNetwork(b, "ours", "lan0", onMacvlan...)
	const rounds = 6 // a container is created once and recreated five times
	took := map[string][]time.Duration{}
	var first harness.Place
	for b.Loop() {
		for range rounds {
			for _, n := range []string{"theirs", "ours"} {
				start := time.Now()
				e.Run(b, "web", "--network", n)
				took[n] = append(took[n], time.Since(start))
				if n == "ours" {
					p := e.PlaceOf(b, "web", n)
					if first.IPAddress == "" {
						first = p
					}
					if p != first {
						b.Errorf("made again: %+v, at first %+v", p, first)
					}
					s.Has(b, p.IPAddress)
				}
				e.Must(b, "rm", "-f", "web")
			}
		}
	}
	for _, n := range []string{"theirs", "ours"} {
		harness.Note("%s: docker run, %s: %v (median of %d)", b.Name(), n, median(took[n]).Round(time.Millisecond), len(took[n]))
		b.ReportMetric(median(took[n]).Seconds()*1000, n+"-ms")
	}
	b.ReportMetric(median(took["ours"]).Seconds()/median(took["theirs"]).Seconds(), "ours/builtin")
	e.RemoveAll(b)
	e.CheckClean(b)
}
