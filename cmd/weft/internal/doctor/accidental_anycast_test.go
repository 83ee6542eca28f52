package doctor

import (
	"cmp"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

func TestAddressesThatOtherRoutedHostsMayAssignAreReported(t *testing.T) {
	const subnet, part = "10.44.0.0/24", "10.44.0.0/26"
	for name, c := range map[string]struct {
		mode, ipam, ipRange, space, subPool, fixed string
		want                                       int
	}{
		"weft's IPAM":         {space: space.Local, want: 1},
		"Docker's IPAM":       {ipam: "default", want: 1},
		"range is the subnet": {ipam: "default", ipRange: subnet, want: 1},
		"--ip-range":          {ipam: "default", ipRange: part},
		"range=":              {space: space.Local, subPool: part},
		"space=":              {space: "site"},
		"server=":             {space: "server=ipam"},
		"third party's IPAM":  {ipam: "other"},
		"--ip":                {space: space.Local, fixed: "10.44.0.2"},
		"bridge":              {mode: "bridge", space: space.Local},
	} {
		n := engine.Network{ID: "n", Name: "site", Scope: "local"}
		n.IPAM.Driver = cmp.Or(c.ipam, "weft")
		n.IPAM.Config = []engine.Subnet{{Subnet: subnet, IPRange: c.ipRange}}
		var p Plugin
		p.Networks = []status.Network{{ID: "n", Mode: cmp.Or(c.mode, "routed")}}
		if c.space != "" {
			p.Pools = []poolstatus.Pool{{Pool: subnet, Space: c.space, SubPool: c.subPool}}
		}
		e := engine.Endpoint{Network: "n", IPv4: netip.MustParseAddr("10.44.0.2")}
		e.IPAMConfig = engine.FixedAddresses{IPv4Address: c.fixed}
		docker := &engine.Engine{Networks: []engine.Network{n}, Containers: []engine.Container{{Name: "web", Endpoints: []engine.Endpoint{e}}}}
		if got := checkAccidentalAnycast(Facts{Plugins: []Plugin{p}, Engine: docker}); len(got) != c.want {
			t.Errorf("%s: got %+v, want %d findings", name, got, c.want)
		}
	}
}
