package overlay

import (
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

func TestAdvertisementNamesTheTenant(t *testing.T) {
	of := func(tenant string) cluster.Advertisement {
		n := network{rec: record.Network{Tenant: tenant, Subnets: []record.Subnet{{Space: "/"}}}}
		return n.advertisement(false)
	}
	for tenant, fits := range map[string]bool{"red": true, "blue": false, "": false} {
		if err := of("red").Fits(of(tenant)); (err == nil) != fits {
			t.Errorf("red and %q: %v", tenant, err)
		}
	}
}
