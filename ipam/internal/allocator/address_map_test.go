package allocator

import (
	"maps"
	"net/netip"
	"testing"

	"pgregory.net/rapid"
)

func TestTableBehavesLikeMap(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		first := netip.MustParseAddr(rapid.SampledFrom([]string{"10.0.0.250", "fd00::fff8", "255.255.255.240"}).Draw(r, "first"))
		var addrs []netip.Addr
		for a := first; a.IsValid() && len(addrs) < 40; a = a.Next() {
			addrs = append(addrs, a)
		}
		var table Table[int]
		want := map[netip.Addr]int{}
		for range rapid.IntRange(0, 100).Draw(r, "changes") {
			a, v := rapid.SampledFrom(addrs).Draw(r, "address"), rapid.IntRange(0, 2).Draw(r, "value")
			table.Set(a, v)
			if v == 0 {
				delete(want, a)
			} else {
				want[a] = v
			}
			if got := table.Get(a); got != v {
				r.Fatalf("%s has %d, want %d", a, got, v)
			}
		}
		if got := maps.Collect(table.All); !maps.Equal(got, want) || table.Empty() != (len(want) == 0) {
			r.Fatalf("%v, empty %v, want %v", got, table.Empty(), want)
		}
	})
}
