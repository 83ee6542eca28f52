package doctor

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestMisinterpretedIPAMOptionsAndHostNamesAreReported(t *testing.T) {
	for _, c := range []struct{ parent, option, leasedOn, clientID, want string }{
		{parent: "H11:lan0,*:eth0", want: "write h11:lan0"},
		{parent: "H11:eth0,*:lan0"},
		{option: "range=h11:10.0.0.200/27", want: "10.0.0.200-10.0.0.223"},
		{option: "dhcp=H11:lan0,*:eth0", leasedOn: "eth0", want: "write h11:lan0"},
		{option: "dhcp=true", leasedOn: "true", want: "write dhcp=eth0"},
		{option: "dhcp=true", leasedOn: "lan0", want: "write dhcp=eth0"},
		{option: "dhcp=true", leasedOn: "eth0"},
		{option: "dhcp=eth0", leasedOn: "eth0", clientID: "01-02-42", want: "write 01:02:42"},
	} {
		n := engine.Network{ID: "n", Name: "lan", Driver: "weft"}
		key, value, _ := strings.Cut(c.option, "=")
		n.Options, n.IPAM.Driver, n.IPAM.Options = map[string]string{"parent": c.parent}, "weft", map[string]string{key: value}
		p := Plugin{Settings: map[string]string{"socket": "/run/weft.sock"},
			Networks: []status.Network{{ID: "n", Link: "eth0"}}}
		if c.leasedOn != "" {
			lease := leases.LeaseStatus{Address: netip.MustParseAddr("10.0.0.9"), ClientIDText: c.clientID}
			p.Pools = []poolstatus.Pool{{DHCP: &leases.Status{Link: c.leasedOn, Leases: []leases.LeaseStatus{lease}}}}
		}
		got := checkIPAMMisreads(Facts{HostName: "h11", Plugins: []Plugin{p}, Engine: &engine.Engine{Networks: []engine.Network{n}}})
		if len(got) != min(len(c.want), 1) || !strings.Contains(fmt.Sprintf("%+v", got), c.want) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
