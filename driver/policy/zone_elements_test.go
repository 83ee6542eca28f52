package policy

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/datapath"
)

// denyList returns a policy that starts with the given lines, and then denies randomly scattered subnets.
func denyList(t *testing.T, lines string, subnets int) Policy {
	t.Helper()
	var text strings.Builder
	text.WriteString(lines + "\n")
	r := rand.New(rand.NewPCG(1, 2))
	for range subnets {
		fmt.Fprintf(&text, "deny * -> %d.%d.%d.0/24\n", 11+r.IntN(89), r.IntN(256), r.IntN(256))
	}
	p, err := Parse(text.String())
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestLongDenyListHasNoElementsForItsGaps(t *testing.T) {
	for _, subnets := range []int{100, maxNets} {
		table := NewTable(denyList(t, "policy=open", subnets), Place{Bridge: "br", LAN: true})
		count := map[datapath.Set]int{}
		for _, e := range table.Elements([]Container{{Port: "port"}}) {
			count[e.Set]++
		}
		for _, set := range []datapath.Set{datapath.SetOutside, datapath.SetFrameZone} {
			if want := 2 * subnets; count[set] > want { // each subnet has a second element for its NAT64 prefix
				t.Errorf("%d subnets: %d elements in %s, want at most %d", subnets, count[set], set, want)
			}
		}
		if count[datapath.SetOutsideDefault] != 2 || count[datapath.SetFrameZoneDefault] != 2 {
			t.Errorf("%d subnets: want a default class for each IP family, got %v", subnets, count)
		}
	}
}

func TestDefaultZoneKeepsTheClassOfEveryAddress(t *testing.T) {
	for _, lines := range []string{"policy=open", "egress_policy=internet", "policy=closed\nallow * -> 0.0.0.0/1"} {
		table := NewTable(denyList(t, lines, 3), Place{Bridge: "br"})
		for _, z := range table.zones {
			for _, p := range z.nets {
				for _, a := range []netip.Addr{p.Addr(), netipx.PrefixLastIP(p)} {
					if got := classOf(table, Party{Addr: a}); got != z.class {
						t.Fatalf("%s: %s has class %v, want %v of zone %s", lines, a, got, z.class, z.name)
					}
				}
			}
		}
	}
}

func TestLongDenyListHasNAT64ElementsOnlyWithIPv6(t *testing.T) {
	p := denyList(t, "policy=open", 100)
	for at, want := range map[Place]int{
		{Bridge: "br"}:                          100,
		{Bridge: "br", NoIPv6: true}:            0,
		{Bridge: "br", NoIPv6: true, LAN: true}: 100, // the LAN's router may advertise an IPv6 prefix
	} {
		count := 0
		for _, e := range NewTable(p, at).Network() {
			if e.Set == datapath.SetOutside && e.Net.Addr().Is6() {
				count++
			}
		}
		if count != want {
			t.Errorf("%+v: %d IPv6 elements, want %d", at, count, want)
		}
	}
}

func TestLANAndInternetTakeTwoElementsForEachFamily(t *testing.T) {
	table := NewTable(mustParse(t, "policy=closed; allow lan -> web tcp 80; allow web -> internet tcp 443"), Place{Bridge: "br"})
	if zones := slices.DeleteFunc(table.Network(), func(e datapath.Element) bool { return !e.IsZone() }); len(zones) != 4 {
		t.Errorf("got %d elements, want 4", len(zones))
	}
}
