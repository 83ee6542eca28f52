package kernel

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestAnnouncementReachesMacvlansOnSameCard(t *testing.T) {
	const oldMAC = "02:00:00:00:00:99"
	k, host, lanDevice := lanWorld(t)
	host.Exec("sh", "-ec", `
		for name in shim sibling own; do ip link add $name link lan0 type macvlan mode bridge; done
		ip link set own address `+mac(5).String()+`
		ip addr add 192.0.2.11/32 dev shim
		ip link set shim up
		ip route add 192.0.2.5 dev shim
		ip route add 2001:db8:1::5 dev shim`)
	sibling := netnstest.New(t)
	sibling.Take("sibling", "eth0", prefix("192.0.2.6/24"), prefix("2001:db8:1::6/64"))
	awaitLinkUp(t, sibling, "eth0")
	for _, p := range []netip.Prefix{prefix("192.0.2.5/24"), prefix("2001:db8:1::5/64")} {
		a := p.Addr().String()
		for through, listeners := range map[string]map[*netnstest.NS]string{
			"":    {host: "shim", lanDevice: "eth0"},
			"own": {host: "shim", lanDevice: "eth0", sibling: "eth0"},
		} {
			for ns, link := range listeners {
				ns.Exec("ip", "neigh", "replace", a, "lladdr", oldMAC, "dev", link, "nud", "stale")
			}
			x := datapath.Announcement{Link: "lan0", Addrs: []netip.Prefix{p}, MAC: mac(5), Urgent: true, Macvlan: through}
			if err := k.AnnounceOnLAN(t.Context(), x); err != nil {
				t.Fatal(err)
			}
			for ns := range listeners {
				awaitNeighbor(t, ns, a, mac(5).String())
			}
		}
	}
	if got := host.Exec("ip", "link", "show", "own"); strings.Contains(got, ",UP") {
		t.Errorf("the container's interface stays up on the host: %s", got)
	}
}
