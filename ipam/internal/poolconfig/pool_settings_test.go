package poolconfig

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// A pool configuration is read as it was written. A network that requested no gateway does not get another network's.
func TestPoolConfigurationRoundTripsThroughRecord(t *testing.T) {
	id, err := space.Parse("weft-local,10.0.0.0/24,10.0.0.0/25")
	if err != nil {
		t.Fatal(err)
	}
	gateway, second := netip.MustParseAddr("10.0.0.1"), netip.MustParsePrefix("10.0.0.128/25")
	was := New(id, options.Default())
	was.SetGateway(gateway, 5)
	if news, gone := was.Claim(id.Sub, gateway); !news || gone {
		t.Fatal(news, gone)
	}
	was.Add(second)
	is, err := Read(id.Pool, was.Record())
	if err != nil || !is.Restore(gateway, 5) {
		t.Fatal(err)
	}
	is.Restored()
	if !is.Same(was) {
		t.Errorf("%+v, was %+v", is, was)
	}
	is.Release(id.Sub)
	next, removed, last := is.Leave()
	if spare := is.Spare(next); len(spare) != 1 || len(removed) != 1 || last {
		t.Errorf("without the first network, gateways %v are spare; %v went, last %v", spare, removed, last)
	}
}
