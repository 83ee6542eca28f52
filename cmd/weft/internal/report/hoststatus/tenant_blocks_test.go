package hoststatus

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestBlocksAreListedWithTheirTenant(t *testing.T) {
	var d Host
	d.Pools = []poolstatus.Pool{{Pool: "10.44.0.0/24", Space: "s..tenant-red", Blocks: []string{"10.44.0.0-10.44.0.127"}}}
	if got := fmt.Sprint(d.pools()); !strings.Contains(got, "pool 10.44.0.0/24 of tenant red from") {
		t.Error(got)
	}
}

func TestStatusNamesTenantOfSharedSpace(t *testing.T) {
	const stored = "s..tenant-red"
	d := example()
	d.Pools = []poolstatus.Pool{{Pool: "10.44.0.0/24", Space: stored, Stranded: []netip.Addr{netip.MustParseAddr("10.44.0.5")}}}
	d.SavedBindings = []poolstatus.SavedBinding{{Name: "db", Space: stored}}
	got := d.text(Form{}) + d.text(Form{Sections: []string{"pools"}})
	if strings.Contains(got, stored) {
		t.Errorf("the status shows the stored name:\n%s", got)
	}
	for _, want := range []string{"s (tenant red)", "--space tenant=red 10.44.0.5"} {
		if !strings.Contains(got, want) {
			t.Errorf("the status lacks %q:\n%s", want, got)
		}
	}
}
