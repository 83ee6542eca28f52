//go:build e2e

package released

import (
	"fmt"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// WriteVPN records the state of two hosts with a plain overlay over a VPN. Their veth eth0 counts as a VPN's link,
// because only lan0 has a default route.
func WriteVPN(t *testing.T, dir string) {
	t.Helper()
	vpn, lan := newSite(t), harness.NewLANOf(t, "lan0", "192.168.60.254/24")
	a := newReleasedHost(t, vpn, "vpn-a", 3, "PEERS=10.99.0.4", "SECRET=test-secret", "UNDERLAY=eth0")
	b := newReleasedHost(t, vpn, "vpn-b", 4, "PEERS=10.99.0.3", "SECRET=test-secret", "UNDERLAY=eth0")
	hosts := []releasedHost{a, b}
	meet(t, hosts)
	for i, h := range hosts {
		n := 3 + i
		lan.Plug(t, h.Machine, fmt.Sprintf("192.168.60.%d/24", n))
		h.Net(t, "ip", "route", "add", "default", "via", "192.168.60.254")
		create(t, h.Engine, network{name: "red", args: fmt.Sprintf("--subnet 10.45.0.0/16 --ip-range 10.45.%d.0/24", n),
			options: []string{"mode=overlay", "vni=4343"}, run: []container{{name: fmt.Sprint("red", n)}}})
	}
	a.Dials(t, "red3", b.Addresses(t, "red4", "red")[0], "red4")
	writeSets(t, dir, hosts...)
}

// WriteNoPassword records the state of a host that has got PEERS without SECRET from Docker, and so refuses overlays.
func WriteNoPassword(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "no-password", 1, "PEERS=10.99.0.2", "UNDERLAY=eth0")
	create(t, h.Engine, network{name: "local", run: []container{{name: "web"}}})
	writeSets(t, dir, h)
}
