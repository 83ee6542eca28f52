package mode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/slaac"
)

func TestPlaceholdersAreRefusedWhereAdvertisementsOpenAPath(t *testing.T) {
	for want, n := range map[string]record.Network{
		"<nil>":                   {Options: record.Options{Parent: "eth0"}},
		"in spite of --internal":  {Options: record.Options{Parent: "eth0"}, Internal: true},
		"in spite of egress=none": {Options: record.Options{Parent: "eth0", Egress: record.EgressNone}},
		"l3 passes none":          {Options: record.Options{Parent: "eth0", SubMode: "l3"}},
		"policies on bridge br0":  {Options: record.Options{Bridge: "br0"}},
		"on no LAN":               {},
	} {
		n.Subnets = []record.Subnet{{Pool: slaac.RandomSubnet()}}
		var backend Backend = Bridge{}
		if n.Options.Parent != "" {
			backend = Parent{Kind: record.ModeIPvlan}
		}
		if got := fmt.Sprint(backend.Validate(&n)); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
