package ipam

import (
	"context"
	"encoding/binary"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

const grantKeys = "ipam/dhcp-granted/"

// serverByMAC is a DHCP server that ignores client identifiers.
type serverByMAC struct{ *outage }

func identifiedByMAC(client dhcp.Identity) dhcp.Identity {
	client.IAID = binary.BigEndian.Uint32(client.MAC[2:])
	return client
}

func (s serverByMAC) AcquireAfter(
	ctx context.Context, link string, client dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	return s.outage.AcquireAfter(ctx, link, identifiedByMAC(client), want, within, first)
}

func (s serverByMAC) Extend(ctx context.Context, link string, client dhcp.Identity, l dhcp.Lease) (dhcp.Lease, error) {
	return s.outage.Extend(ctx, link, identifiedByMAC(client), l)
}

func (s serverByMAC) Release(ctx context.Context, link string, client dhcp.Identity, l dhcp.Lease) error {
	return s.outage.Release(ctx, link, identifiedByMAC(client), l)
}

func (s serverByMAC) Acquire(ctx context.Context, link string, client dhcp.Identity, want netip.Addr, within netip.Prefix) (dhcp.Lease, error) {
	return s.AcquireAfter(ctx, link, client, want, within, func(dhcp.Lease) error { return nil })
}

// hostByMAC is a host whose server ignores client identifiers.
type hostByMAC struct {
	*dhcpHost
	router *outage
}

// newHostByMAC returns a host on which the service nas has run with firstLeased. ip is its --ip, or "".
func newHostByMAC(t *testing.T, ip string) hostByMAC {
	t.Helper()
	l, router := newPendingHost(t)
	h := hostByMAC{l, router}
	router.err = nil
	h.dhcp.Servers = serverByMAC{router}
	h.runService("nas", ip, firstLeased)
	return h
}

func (h hostByMAC) restartPlugin() {
	h.restart()
	h.networks.PoolUsers = func(netip.Prefix) int { return 1 }
	h.dhcp.Servers = serverByMAC{h.router}
}

// startWithMAC starts nas, and checks that it gets firstLeased.
func (h hostByMAC) startWithMAC(ip string, mac options.MAC) {
	h.tb.Helper()
	h.startContainer("nas", ip, firstLeased)
	subnet, a := netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(firstLeased)
	if err := h.SetDHCPClient(h.tb.Context(), "lan0", subnet, a, mac, nil); err != nil {
		h.tb.Fatal(err)
	}
}

func (h hostByMAC) reserveWithMAC() {
	h.tb.Helper()
	h.orderSays(Order{Do: "reserve", Name: "nas", Address: netip.MustParseAddr(firstLeased), MAC: macText(nasMAC)}, "is reserved for")
}

func (h hostByMAC) wantLeasedTo(mac options.MAC) {
	h.tb.Helper()
	got := h.server.leases[netip.MustParseAddr(firstLeased)].client
	if want := identifiedByMAC(dhcp.Identity{MAC: mac}).IAID; got != want {
		h.tb.Errorf("the server has leased the address to client %x, want %x", got, want)
	}
}

func TestMACChangedWithoutServerGetsTheLeaseLater(t *testing.T) {
	for name, then := range map[string]func(h hostByMAC, ip string){
		"while the container runs": func(h hostByMAC, _ string) { h.run() },
		"after a restart of the plugin": func(h hostByMAC, _ string) {
			h.restartPlugin()
			h.run()
		},
		"at its next start": func(h hostByMAC, ip string) {
			h.stopContainers(firstLeased)
			h.startWithMAC(ip, nasMAC)
		},
		"at a start after a restart of the plugin": func(h hostByMAC, ip string) {
			h.stopContainers(firstLeased)
			h.restartPlugin()
			h.startWithMAC(ip, nasMAC)
		},
		"in the next network": func(h hostByMAC, ip string) {
			h.down(leasedPool, firstLeased)
			h.restartPlugin()
			h.up("lan0")
			h.startWithMAC(ip, nasMAC)
		},
	} {
		for _, ip := range []string{"", firstLeased} {
			t.Run(name+" "+ip, func(t *testing.T) {
				h := newHostByMAC(t, ip)
				h.router.err = dhcp.ErrSilent
				h.startWithMAC(ip, nasMAC)
				h.router.err = nil
				h.after(time.Minute)
				then(h, ip)
				h.wantLeasedTo(nasMAC)
				h.wantAtServer(firstLeased)
			})
		}
	}
}

func TestReservedMACGetsLeaseOfFormerMAC(t *testing.T) {
	h := newHostByMAC(t, "")
	h.reserveWithMAC()
	h.restartPlugin()
	h.startContainer("nas", "", firstLeased)
	h.wantLeasedTo(nasMAC)
}

// The server has come to reserve the address for the new MAC address, and refuses the first request.
func TestPendingLeaseReleasesLeaseOfFormerMAC(t *testing.T) {
	h := newHostByMAC(t, firstLeased)
	h.runWithMAC(h.router, nasMAC, nil)
	h.wantLeasedTo(nasMAC)
}

func TestReleaseReachesServerThatKnowsFormerMAC(t *testing.T) {
	h := newHostByMAC(t, "")
	h.router.err = dhcp.ErrSilent
	h.startWithMAC("", nasMAC)
	h.stopContainers(firstLeased)
	h.router.err = nil
	h.after(time.Minute)
	h.startContainer("web", firstLeased, firstLeased)
}

// Releases up to 1.2.0 do not record the identity.
func TestLeaseWithoutRecordedIdentityIsNotInTheWay(t *testing.T) {
	h := newHostByMAC(t, "")
	if err := h.bolt.DeletePrefix(t.Context(), grantKeys); err != nil {
		t.Fatal(err)
	}
	h.restart() // with a server that knows the client by its identifier
	h.server.leases[netip.MustParseAddr(firstLeased)] = serverLease{h.only().savedLeases()["name nas"].Identity.IAID, h.clock.Add(time.Hour)}
	h.reserveWithMAC()
	h.startContainer("nas", "", firstLeased)
	if h.server.released > 0 {
		t.Errorf("%d releases", h.server.released)
	}
}

func TestLeaseOfEarlierReleaseGetsItsIdentityWhenContainerStops(t *testing.T) {
	h := newHostByMAC(t, "")
	h.startContainer("nas", "", firstLeased)
	if err := h.bolt.DeletePrefix(t.Context(), grantKeys); err != nil {
		t.Fatal(err)
	}
	h.restartPlugin()
	h.reserveWithMAC()
	h.stopContainers(firstLeased)
	h.startContainer("nas", "", firstLeased)
	h.wantLeasedTo(nasMAC)
}

func TestUnchangedIdentityReleasesNothing(t *testing.T) {
	h := newHostByMAC(t, "")
	h.startWithMAC("", nasMAC)
	before := h.server.released
	h.stopContainers(firstLeased)
	h.restartPlugin()
	h.startWithMAC("", nasMAC)
	if n := h.server.released - before; n > 0 {
		t.Errorf("%d releases", n)
	}
}

func TestLeaseStaysWhenItsAddressBecomesStatic(t *testing.T) {
	h := newHostByMAC(t, firstLeased)
	h.orderSays(staticOrder(firstLeased, firstLeased), "is static")
	h.startContainer("nas", firstLeased, firstLeased)
	h.wantAtServer(firstLeased)
}

func TestReservationOfRunningContainerSaysWhenItsMACApplies(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("nas", "", firstLeased)
	done, err := l.Execute(t.Context(), Order{Do: "reserve", Name: "nas", Address: netip.MustParseAddr(firstLeased), MAC: macText(nasMAC)})
	if err != nil || !strings.Contains(done, "at its next start") || strings.Contains(done, "remove it") {
		t.Errorf("%q, %v", done, err)
	}
}
