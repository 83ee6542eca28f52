package driver

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// BenchmarkRemoveZonesOfBridgePort measures what a stop adds for a container on an existing bridge with
// egress_policy=internet, on a host with one public IPv6 prefix.
func BenchmarkRemoveZonesOfBridgePort(b *testing.B) {
	onlyInternet := policy.Policy{Egress: policy.EgressInternet}.WithOnLink([]netip.Prefix{netip.MustParsePrefix("2a02:8100:77::/64")})
	table := policy.NewTable(onlyInternet, policy.Place{Bridge: "br0", LAN: true})
	elementsOf := func(container int) []datapath.Element {
		return table.Container(policy.Container{Port: fmt.Sprintf("wfv%012x", container)})
	}
	for _, containers := range []int{2, 12} {
		b.Run(fmt.Sprint(containers, " containers"), func(b *testing.B) {
			var f *nft.Firewall
			var err error
			netnstest.New(b).Do(func() { f, err = nft.NewFirewall(quiet(), "weft", nil) })
			if err != nil {
				b.Fatal(err)
			}
			b.Cleanup(f.Close)
			start := func(container int) {
				if _, err := f.Add(b.Context(), elementsOf(container)); err != nil {
					b.Fatal(err)
				}
			}
			for i := 1; i < containers; i++ {
				start(i)
			}
			for b.Loop() {
				start(containers)
				if err := f.Remove(b.Context(), elementsOf(containers)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
