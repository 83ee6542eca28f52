package driver

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/remedy"
)

func TestExposeAdvisesOnlyAnUpdateThatIsAccepted(t *testing.T) {
	update := "weft network update " + record.Short(net1)
	for _, c := range []struct {
		options string
		served  bool
		want    []string
	}{
		{`"egress":"driver"`, false, []string{update + " -o egress=engine"}},
		{`"egress":"driver"`, true, nil},
		{`"egress":"driver","host_firewall":"true"`, false, nil},
		{`"policy":"closed"`, false, nil},
		{`"egress":"driver","dns":"true"`, false, []string{update + " -o dns=false -o egress=engine"}},
		{`"egress":"engine","names":"shop.test=web"`, false, []string{update + " -o dns=false -o names="}},
	} {
		r := newRigWith(t, func(conf *testConfig) {
			newFakeCluster().configure(conf)
			conf.Names = func(context.Context, string) ([]listing.Container, error) { return nil, nil }
		})
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"overlay","vni":"2",`+c.options+`}`))
		r.ipam.Served = func(netip.Prefix) bool { return c.served }
		err := r.d.Expose(t.Context(), net1, prefixes("10.1.0.9/24"))
		if err == nil || !slices.Equal(remedy.Commands(err.Error()), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
