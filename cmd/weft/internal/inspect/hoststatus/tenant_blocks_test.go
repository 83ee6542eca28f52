package hoststatus

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam/report"
)

func TestBlocksAreListedWithTheirTenant(t *testing.T) {
	var d Host
	d.Pools = []report.Pool{{Pool: "10.44.0.0/24", Space: "s..tenant-red", Blocks: []string{"10.44.0.0-10.44.0.127"}}}
	if got := fmt.Sprint(d.pools()); !strings.Contains(got, "pool 10.44.0.0/24 of tenant red from") {
		t.Error(got)
	}
}
