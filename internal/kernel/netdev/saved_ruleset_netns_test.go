package netdev

import (
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	logtest "github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/iptablestest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// setLANChains creates or repairs the chains of a LAN network on eth0, whose host sub-interface has that index.
func setLANChains(t *testing.T, ns *netnstest.NS, index int) {
	t.Helper()
	log, _ := logtest.NewNullLogger()
	_, _, returns, _ := New(log, "weft", ns.Fd)
	defer returns.Close()
	addr, mac := netip.MustParseAddr, datapath.MAC{2, 0, 0, 0, 0, 7}
	access := datapath.HostAccess{
		Link: "wfs0", Parent: "eth0",
		OffLink:     []netip.Addr{addr("172.17.0.1"), addr("fd00:17::1")},
		MDNSSources: []netip.Addr{addr("169.254.1.1"), addr("fd00:9::1")},
		Containers:  map[netip.Addr]datapath.MAC{addr("192.0.2.5"): {}, addr("fd00:1::5"): {}},
	}
	if _, err := returns.HostRedirects().Set(t.Context(), access, index, mac); err != nil {
		t.Fatal(err)
	}
	if err := returns.SourceFilters().Ensure(t.Context(), SourceFilter{Link: "wfs0", Card: "eth0", MAC: mac}); err != nil {
		t.Fatal(err)
	}
}

func TestSavedChainsOfLANNetworkLoadAtBoot(t *testing.T) {
	for _, release := range []string{iptablestest.Installed, "bookworm", iptablestest.Stable, "sid"} {
		t.Run(release, func(t *testing.T) {
			nft := filepath.Join(iptablestest.Programs(t, release), "nft")
			before := netnstest.New(t)
			before.Exec("sh", "-ec", "ip link add eth0 type veth; ip link add wfs0 index 70 link eth0 type macvlan")
			setLANChains(t, before, 70)
			saved := before.Exec(nft, "list", "ruleset")

			// After the boot, the index is that of another link, and the host has the container's address.
			booted, router := netnstest.Enter(t), netnstest.New(t)
			booted.Exec("sh", "-ec", `ip link add eth0 up type veth peer name wire; ip addr add 192.0.2.5/24 dev eth0
				ip link add other0 index 70 up type bridge`)
			router.Take("wire", "eth0", netip.MustParsePrefix("192.0.2.1/24"))
			booted.Exec("sh", "-c", `echo "$1" | "$0" -f -`, nft, saved)
			if _, err := net.DialTimeout("tcp", "192.0.2.1:80", waittest.Timeout); !errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("the host gets no reply from the router: %v", err)
			}

			setLANChains(t, booted, 71)
			if rules := booted.Exec(nft, "list", "ruleset"); strings.Contains(rules, "offset 70") || strings.Count(rules, "offset 71") != 2 {
				t.Errorf("after the repair:\n%s", rules)
			}
		})
	}
}
