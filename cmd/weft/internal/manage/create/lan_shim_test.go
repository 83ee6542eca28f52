package create

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
)

func TestLANBehindShimTakesCardAndMode(t *testing.T) {
	for _, x := range []struct{ kind, card, addr, parent, want string }{
		{"macvtap", "br0", "192.168.1.11/24", "", "mode=macvlan -o parent=br0 --subnet 192.168.1.0/24 --gateway 192.168.1.1"},
		{"ipvlan", "br0", "192.168.1.11/24", "", "mode=ipvlan -o parent=br0"},
		{"ipvlan", "br0", "192.168.1.11/24", "shim", "mode=ipvlan -o parent=shim"},
		{"ipvtap", "br0", "192.168.1.12/32", "br0", "mode=ipvlan -o parent=br0"},
		{"macvlan", "br0", "192.168.7.11/24", "", "mode=macvlan -o parent=shim"},
		{"ipvlan", "", "192.168.7.11/24", "", "mode=ipvlan -o parent=shim"},
	} {
		c := testCommand()
		shim := hostinfo.Link{Name: "shim", Kind: x.kind, Card: x.card, Up: true, Carrier: true, Ethernet: true, Addrs: prefixes(x.addr)}
		c.Host.Links = append(c.Host.Links, shim)
		c.Host.Gateways = []hostinfo.Gateway{{Link: "shim", Router: netip.MustParseAddr("192.168.1.1")}}
		expect(t, c, Flags{LAN: true, Parent: x.parent}, x.want)
	}
}
