//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// underlayMTU sets the MTU of a host's card and of the switch's port.
func underlayMTU(tb testing.TB, e *harness.Engine, mtu int) {
	tb.Helper()
	e.LAN.Wire.Net(tb, "ip", "link", "set", "p-"+e.Name, "mtu", fmt.Sprint(mtu))
	e.Net(tb, "ip", "link", "set", "lan0", "mtu", fmt.Sprint(mtu))
}

// checkEqualMTUs gives two hosts the same underlay MTU and checks that the containers get mtu.
func checkEqualMTUs(t *testing.T, all harness.Members, underlay, mtu int) {
	t.Helper()
	for _, e := range all {
		underlayMTU(t, e, underlay)
		defer underlayMTU(t, e, 1500)
		e.Must(t, e.OverlayArgs("sized", 60, "-o", "vni=6000")...)
	}
	checkCarries(t, all, "sized", mtu)
}

// checkOverlayMTUs tries underlay MTUs other than 1500, both equal and different on the two hosts.
func checkOverlayMTUs(t *testing.T, all harness.Members) {
	t.Helper()
	const overhead = 50
	checkEqualMTUs(t, all, 9000, 9000-overhead)
	host1, host2 := all[0], all[1]
	create := func(e *harness.Engine) []string { return e.OverlayArgs("sized", 60, "-o", "vni=6000") }
	defer underlayMTU(t, host1, 1500)
	defer underlayMTU(t, host2, 1500)
	underlayMTU(t, host1, 9000)
	underlayMTU(t, host2, 1400)
	// If the host with the lower MTU creates the network second, it must refuse the first host's larger MTU.
	host1.Must(t, create(host1)...)
	host2.Refuses(t, []string{"host1", fmt.Sprint("mtu ", 9000-overhead), fmt.Sprint(1400 - overhead), "make it alike"}, create(host2)...)
	host1.Must(t, "network", "rm", "sized")
	// If the host with the lower MTU creates the network first, the second host adopts that MTU.
	host2.Must(t, create(host2)...)
	host1.Must(t, create(host1)...)
	checkCarries(t, all, "sized", 1400-overhead)
}

// checkCarries starts a container on each host, on a network with this MTU. It checks that packets of
// that size pass, and no larger ones, and then removes everything.
func checkCarries(t *testing.T, all harness.Members, network string, mtu int) {
	t.Helper()
	list := all.Containers(t, network)
	for _, b := range list {
		ifs := b.Facts(t)
		i := slices.IndexFunc(ifs, func(l harness.Iface) bool {
			return slices.ContainsFunc(l.Addrs, func(a string) bool { return strings.HasPrefix(a, b.Addrs[0]+"/") })
		})
		if i < 0 || ifs[i].MTU != mtu {
			t.Errorf("%s on %s: %+v, want MTU %d", b.Name, b.Engine.Name, ifs, mtu)
		}
	}
	all.AwaitEntries(t, network)
	for _, e := range all {
		if got := e.Overlay(t, network).Mtu; got != mtu {
			t.Errorf("%s: the tunnel's MTU is %d, want %d", e.Name, got, mtu)
		}
	}
	harness.ReachAll(t, list)
	for _, pair := range [][2]harness.Container{{list[0], list[2]}, {list[2], list[1]}} { // Check both directions between the hosts.
		for _, a := range pair[1].Addrs {
			for size, want := range map[int]string{mtu: fmt.Sprintf(`{"src":%q}`, a), mtu + 1: `{"err":"too long"}`} {
				if out, err := pair[0].Probe("ping", "-wait", harness.Patience(), "-size", fmt.Sprint(size), a); err != nil || out != want {
					t.Errorf("%s to %s with %d bytes: %s %v, want %s", pair[0].Name, a, size, out, err, want)
				}
			}
			if strings.Contains(a, ":") {
				a = "[" + a + "]"
			}
			if _, err := pair[0].Probe("carry", a+":80", "20000000"); err != nil {
				t.Errorf("%s to %s: %v", pair[0].Name, a, err)
			}
		}
	}
	all.Drop(t, network, list)
}

func TestOverlayMTUFollowsUnderlay(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines; in make test-all, see TestNetworkMTUFollowsLoweredUnderlayMTU")
	all := harness.NewMembers(t, 2)
	all.Join(t)
	checkOverlayMTUs(t, all)
	all.End(t)
}
