package doctor

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestWholeLANWithDHCPServerIsReported(t *testing.T) {
	lease := netip.MustParseAddr("192.168.1.101")
	option := func(key, value string) func(*Facts) {
		return func(f *Facts) { f.Engine.Networks[0].IPAM.Options = map[string]string{key: value} }
	}
	for name, c := range map[string]struct {
		change func(*Facts)
		warns  bool
	}{
		"the host's lease":    {func(*Facts) {}, true},
		"in place of a note":  {func(f *Facts) { f.Engine.Networks[0].Labels.ComposeVersion = "2.26.1" }, true},
		"a shim's lease":      {func(f *Facts) { f.Host.Links[0] = link{Name: "shim", Card: "eth0", Lease: lease} }, true},
		"an unrelated option": {option("keep", "1h"), true},
		"an offer": {func(f *Facts) {
			f.Host.Links = nil
			f.Plugins[0].Servers = map[string][]dhcp.Server{"eth0": {{Offered: netip.PrefixFrom(lease, 24)}}}
		}, true},
		"leases":         {option("dhcp", "eth0"), false},
		"a range":        {option("range", "192.168.1.200-220"), false},
		"--ip-range":     {func(f *Facts) { f.Engine.Networks[0].IPAM.Config[0].IPRange = "192.168.1.224/28" }, false},
		"another subnet": {func(f *Facts) { f.Engine.Networks[0].IPAM.Config[0].Subnet = "192.168.2.0/24" }, false},
		"another link":   {func(f *Facts) { f.Host.Links[0].Name = "eth1" }, false},
		"no lease":       {func(f *Facts) { f.Host.Links[0].Lease = netip.Addr{} }, false},
	} {
		n := engine.Network{ID: "n", Name: "lan", Driver: "weft"}
		n.IPAM.Driver = "weft"
		n.IPAM.Config = []engine.Subnet{{Subnet: "192.168.1.0/24"}}
		p := Plugin{Settings: map[string]string{"socket": "/run/weft.sock"},
			Networks: []status.Network{{ID: "n", Mode: "macvlan", Link: "eth0"}}}
		f := Facts{Plugins: []Plugin{p}, Engine: &engine.Engine{Networks: []engine.Network{n}}}
		f.Host.Links = []link{{Name: "eth0", Lease: lease}}
		c.change(&f)
		got := checkLostIPAMOptions(f)
		if warns := len(got) == 1 && got[0].Code == health.DHCPOverlap; warns != c.warns {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestOverlapWarnsOnlyOfAddressesThatWeftChose(t *testing.T) {
	a := netip.MustParseAddr("192.168.1.53")
	for name, c := range map[string]struct {
		network, fixed string
		pin            poolstatus.Pin
		want           health.Severity
	}{
		"no container": {"other", "", poolstatus.Pin{}, health.Note},
		"--ip":         {"n", a.String(), poolstatus.Pin{}, health.Note},
		"pinned --ip":  {"n", a.String(), poolstatus.Pin{Address: a, Manual: true}, health.Note},
		"moved":        {"n", "192.168.1.2", poolstatus.Pin{}, health.Warning},
		"chosen":       {"n", "", poolstatus.Pin{}, health.Warning},
		"pinned":       {"n", a.String(), poolstatus.Pin{Address: a}, health.Warning},
	} {
		var p Plugin
		if c.pin.Address.IsValid() {
			p.Pins = []poolstatus.Pin{c.pin}
		}
		e := engine.Endpoint{Network: c.network, IPAMConfig: engine.FixedAddresses{IPv4Address: c.fixed}}
		f := Facts{Engine: &engine.Engine{Containers: []engine.Container{{ID: "0123456789abcdef", Endpoints: []engine.Endpoint{e}}}}}
		n := engine.Network{ID: "n", Name: "lan"}
		n.Labels.MovedAddresses = "0123456789ab=192.168.1.2"
		if got := f.overlapFinding(p, n, a.Next()); got.Severity != c.want {
			t.Errorf("%s: got %+v, want a %s", name, got, c.want)
		}
	}
}
