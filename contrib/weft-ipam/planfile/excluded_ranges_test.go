package planfile

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/ipamapi"
)

func TestExcludedRangesAreNeverGranted(t *testing.T) {
	p := planned(t, `{"ranges": ["10.20.0.0/16"], "exclude": ["10.20.0.0/23", "10.20.2.7", "10.1.0.10"], "networks": [
		{"subnet": "10.1.0.0/24", "exclude": ["10.1.0.1-9"]}, {"subnet": "fd20::/64", "exclude": ["fd20::/65"]}]}`)
	// This call rewrites the file, so the later ones also show that the exclusions are kept.
	a, err := p.Network(t.Context(), ipamapi.Request{Host: "h", Key: "k", PrefixLength: 24})
	if err != nil || a.Network != "10.20.3.0/24" {
		t.Errorf("new subnet: %s, %v", a.Network, err)
	}
	if _, err := p.Network(t.Context(), ipamapi.Request{Host: "h", Key: "l", Subnet: netip.MustParsePrefix("10.20.1.0/24")}); err == nil {
		t.Error("an excluded subnet was created")
	}
	for network, want := range map[string]string{"10.1.0.0/24": "10.1.0.11", "fd20::/64": "fd20::8000:0:0:0"} {
		q := ipamapi.Request{Host: "h", Key: "k", Network: network}
		a, err := p.Take(t.Context(), q)
		if err != nil || a.Address.String() != want {
			t.Fatalf("got %s, %v; want %s", a.Address, err, want)
		}
		q.Address = a.Address.Prev()
		if _, err := p.Take(t.Context(), q); err == nil || !strings.Contains(err.Error(), "the plan excludes") {
			t.Errorf("address %s: %v", q.Address, err)
		}
	}
}

func TestWrongExcludedRangeIsRefused(t *testing.T) {
	for list, want := range map[string]string{
		`["10.2.0.1-9"]`:        "reaches outside",
		`["10.1.0.9-1"]`:        "ends before it begins",
		`["10.1.0.9/28"]`:       "bits outside its mask",
		`["10.1.0.5,10.1.0.7"]`: "separate entries",
		`[""]`:                  "not a subnet",
		`"10.1.0.1"`:            "want a list",
	} {
		_, err := parse([]byte(`{"networks": [{"subnet": "10.1.0.0/24", "exclude": ` + list + `}]}`))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", list, err, want)
		}
	}
}
