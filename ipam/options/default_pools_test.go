package options

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

func FuzzParsePools(f *testing.F) {
	for _, s := range []string{
		"", "10.0.0.0/8:24", "10.0.0.0/8:24, fd00::/48:64", "10.0.0.0/8", "10.0.0.0/8:7", "10.0.0.0/8:31",
		"10.1.0.0/8:24", "10.0.0.0/8:24,10.1.0.0/16:24", "::/0:64", "10.0.0.0/8:-1",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		ranges, err := ParsePools(s)
		if err != nil {
			return
		}
		for _, r := range ranges {
			again, err := ParsePools(r.String())
			if err != nil || len(again) != 1 || again[0] != r {
				t.Fatalf("%s of %q is read as %v, %v", r, s, again, err)
			}
			p, err := Choose([]Range{r}, 0, nil)
			if err != nil || p.Bits() != r.Size || !r.Prefix.Contains(p.Addr()) || allocator.CheckSubnet(p) != nil {
				t.Fatalf("first pool of %s is %s, %v", r, p, err)
			}
		}
	})
}

func TestParsePoolsExplainsInvalidInput(t *testing.T) {
	const form = "write CIDR:SIZE as in 10.0.0.0/8:24"
	for s, says := range map[string]string{
		"10.0.0.0/8":                   `"10.0.0.0/8": no size; ` + form,
		"10.0.0.0/8:7":                 `"10.0.0.0/8:7": invalid size; use a prefix length from 8 to 30, as in 10.0.0.0/8:24`,
		"10.0.0.0/8:31":                `"10.0.0.0/8:31": invalid size; use a prefix length from 8 to 30, as in 10.0.0.0/8:24`,
		"10.0.0.1/8:24":                `"10.0.0.1/8:24": subnet 10.0.0.1/8: has bits outside its mask; write 10.0.0.0/8`,
		"10.0.0.0/8:24,10.1.0.0/16:24": "10.1.0.0/16 overlaps 10.0.0.0/8; leave one out",
		"::/0:64":                      `"::/0:64": subnet ::/0: not a subnet; write it as 10.0.0.0/24 or fd00:1::/64`,
		"x:24":                         `"x:24": not a subnet; ` + form,
		"10.0.0.0/8:24,":               `"": not a subnet; ` + form,
		"fd00::/48:127":                `"fd00::/48:127": invalid size; use a prefix length from 48 to 126, as in fd00::/48:48`,
	} {
		if r, err := ParsePools(s); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q is %v, refused with %v, want %s", s, r, err, says)
		}
	}
	if r, err := ParsePools(" 10.0.0.0/8:24 , fd00::/48:64"); err != nil || len(r) != 2 {
		t.Errorf("a good one is %v, %v", r, err)
	}
}

func TestFirstFreeSubnetMatchesExhaustiveSearch(t *testing.T) {
	r := netip.MustParsePrefix("10.0.0.0/20")
	p := netip.MustParsePrefix
	for _, avoid := range [][]netip.Prefix{
		nil, {p("10.0.0.0/24")}, {p("10.0.0.0/22"), p("10.0.4.9/32")}, {p("10.0.0.0/8")},
		{p("10.0.0.0/21"), p("10.0.1.0/24"), p("10.0.8.0/22")}, {p("0.0.0.0/1"), p("fd00::/8")},
	} {
		for size := 20; size <= 26; size++ {
			got, ok := firstFree(r, size, avoid)
			want, found := netip.Prefix{}, false
			for a := r.Addr(); r.Contains(a) && !found; a = a.Next() {
				c := netip.PrefixFrom(a, size)
				found = c == c.Masked()
				for _, o := range avoid {
					found = found && !o.Overlaps(c)
				}
				if found {
					want = c
				}
			}
			if ok != found || got != want {
				t.Errorf("/%d beside %v: %v %v, want %v", size, avoid, got, ok, want)
			}
		}
	}
}
