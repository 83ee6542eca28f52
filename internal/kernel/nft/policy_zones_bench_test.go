package nft

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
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
			f, _ := newFirewall(b)
			for i := 1; i < containers; i++ {
				mustAdd(b, f, elementsOf(i)...)
			}
			for b.Loop() {
				mustAdd(b, f, elementsOf(containers)...)
				if err := f.Remove(b.Context(), elementsOf(containers)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
