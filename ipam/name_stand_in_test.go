package ipam

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

// For a service with ipv4_address and a pre_start hook, Docker requests the address for a generated name, releases it,
// and requests it for the service's container. Here, the hooks are zen_bell and zen_bohr.

// hookScript runs on two hosts, or twice on one. P is a pool that reserves .20 for web. mail only has a binding.
const hookScript = `
	alpha: addr P 10.44.0.20 for zen_bell -> 10.44.0.20/24
	beta: addr P 10.44.0.20 for zen_bohr -> error: …10.44.0.20…
	beta: addr P 10.44.0.20 for web -> error: …10.44.0.20…
	alpha: free P 10.44.0.20 -> ok
	alpha: addr P 10.44.0.20 for cache -> error: …is reserved for web…
	alpha: addr P for zen_bell -> 10.44.0.1/24
	alpha: addr P 10.44.0.20 for web -> 10.44.0.20/24
	beta: addr P 10.44.0.20 for zen_bohr -> error: …10.44.0.20…
	alpha: free P 10.44.0.20 -> ok
	beta: addr P 10.44.0.20 for zen_bohr -> 10.44.0.20/24
	beta: free P 10.44.0.20 -> ok
	beta: addr P 10.44.0.20 for web -> 10.44.0.20/24
	beta: free P 10.44.0.20 -> ok
	alpha: addr P 10.44.0.30 for mail -> 10.44.0.30/24
	alpha: free P 10.44.0.30 -> ok
	beta: addr P 10.44.0.30 for zen_bohr -> 10.44.0.30/24
	beta: free P 10.44.0.30 -> ok
	beta: addr P 10.44.0.30 for mail -> 10.44.0.30/24
	beta: free P 10.44.0.30 -> ok`

func TestHookBorrowsReservedAddress(t *testing.T) {
	t.Parallel()
	const create = "pool local 10.44.0.0/24 reserve.web=10.44.0.20"
	inPool := func(id string) string { return strings.ReplaceAll(hookScript, " P ", " "+id+" ") }
	t.Run("local", func(t *testing.T) {
		h := newTestHost(t)
		h.name = "alpha"
		expect(t, []*testHost{h}, strings.ReplaceAll(inPool(h.do(create)), "beta:", "alpha:"))
	})
	t.Run("divided", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l, all := newSites(t, 2)
			play(t, l, all, div24, "alpha: "+create+" space=blue -> P\nbeta: "+create+" space=blue -> P"+hookScript)
		})
	})
	t.Run("etcd", func(t *testing.T) {
		_, all := newHosts(t, 2)
		all[0].do(create + " space=blue")
		expect(t, all, inPool(all[1].do(create+" space=blue")))
	})
}

func TestHookBorrowsReservedIPv6AddressWithItsMAC(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local fd44::/64 reserve.web=fd44::20,02:00:00:00:00:33")
	for _, name := range []string{"zen_bell", "web"} {
		wantText(t, h.do("addr "+id+" fd44::20 for "+name), "fd44::20/64")
		subnet, a := netip.MustParsePrefix("fd44::/64"), netip.MustParseAddr("fd44::20")
		if mac, _ := h.MACOf("", subnet, a); mac != nasMAC {
			t.Errorf("%s has the MAC address %x", name, mac)
		}
		if got := h.RequestedBy("", subnet, a); got != name {
			t.Errorf("the driver takes %s for %s", name, got)
		}
		h.restart()
		if got := h.NameOf("", subnet, a); got != name {
			t.Errorf("after a restart, the driver takes %s for %s", name, got)
		}
		h.do("free " + id + " fd44::20")
	}
}

func TestHookBorrowsReservedAddressOfAddressServer(t *testing.T) {
	t.Parallel()
	newTestServer(t).lab("a", "").want(
		"reserve server=site.sock 10.88.0.50 db -> …is reserved for db…",
		"addr POOL 10.88.0.50 for zen_bell -> 10.88.0.50/24",
		"free POOL 10.88.0.50 -> ok",
		"addr POOL 10.88.0.50 for db -> 10.88.0.50/24")
}

// reservingServer leases firstLeased only to one MAC address.
type reservingServer struct {
	*modelServer
	mac options.MAC
}

func (s reservingServer) AcquireAfter(
	ctx context.Context, link string, client dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	if want.IsValid() && (want.String() == firstLeased) != (client.MAC == s.mac) {
		return dhcp.Lease{}, dhcp.ErrRefused
	}
	return s.modelServer.AcquireAfter(ctx, link, client, want, within, first)
}

func (s reservingServer) Acquire(ctx context.Context, link string, client dhcp.Identity, want netip.Addr, within netip.Prefix) (dhcp.Lease, error) {
	return s.AcquireAfter(ctx, link, client, want, within, func(dhcp.Lease) error { return nil })
}

// attach makes the calls that start a container with --ip firstLeased, and with a MAC address unless that is zero.
func (l *dhcpHost) attach(name string, mac options.MAC) {
	l.tb.Helper()
	if got := l.addressFor(leasedPool, name, firstLeased); got != firstLeased+"/24" {
		l.tb.Fatalf("%s: %s", name, got)
	}
	subnet, a := netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(firstLeased)
	if err := l.SetDHCPClient(l.tb.Context(), "lan0", subnet, a, mac, nil); err != nil {
		l.tb.Fatalf("%s: %v", name, err)
	}
}

func TestServiceStartsAfterHooksWithDHCP(t *testing.T) {
	reserve := func(l *dhcpHost) {
		l.orderSays(Order{Do: "reserve", Name: "web", Address: netip.MustParseAddr(firstLeased)}, "is reserved")
	}
	// run starts and stops the service, as before it had a hook, and returns its MAC address.
	run := func(l *dhcpHost) options.MAC {
		l.attach("web", options.MAC{})
		defer l.stopContainers(firstLeased)
		return l.macAt(firstLeased)
	}
	routerReserves := func(l *dhcpHost, mac options.MAC) { l.dhcp.Servers = reservingServer{l.server, mac} }
	for name, c := range map[string]struct {
		before func(*dhcpHost)
		mac    options.MAC // mac_address
	}{
		"bound":    {before: func(l *dhcpHost) { run(l) }},
		"reserved": {before: reserve},
		"reserved and static": {before: func(l *dhcpHost) {
			l.orderSays(staticOrder(firstLeased, firstLeased), "is static")
			reserve(l)
		}},
		"pinned": {before: func(l *dhcpHost) {
			l.attach("", options.MAC{})
			l.orderPin("pin", firstLeased)
			l.stopContainers(firstLeased)
			run(l)
		}},
		"the router reserves it for mac_address": {mac: nasMAC, before: func(l *dhcpHost) { routerReserves(l, nasMAC) }},
		"weft and the router reserve it": {mac: nasMAC, before: func(l *dhcpHost) {
			reserve(l)
			routerReserves(l, nasMAC)
		}},
		"the router reserves it for weft's MAC address": {before: func(l *dhcpHost) { routerReserves(l, run(l)) }},
		"the same, after docker compose down": {before: func(l *dhcpHost) {
			mac := run(l)
			l.do("unpool " + leasedPool)
			l.reboot(2*time.Hour, nil)
			routerReserves(l, mac)
			l.up("lan0")
		}},
		"leased, and no server": {before: func(l *dhcpHost) {
			run(l)
			l.reboot(time.Minute, dhcp.ErrSilent)
		}},
		"reserved, and no server": {before: func(l *dhcpHost) {
			reserve(l)
			l.reboot(time.Minute, dhcp.ErrSilent)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l, server := newPendingHost(t)
			server.err = nil
			c.before(l)
			l.networks.PoolUsers = func(netip.Prefix) int { return 1 } // a reboot forgets it
			for _, container := range []string{"zen_bell", "zen_bohr", "web", "zen_bell2", "web"} {
				l.attach(container, c.mac)
				l.startContainer("zen_curie", firstLeased, "error: address 10.77.0.100 ")
				l.stopContainers(firstLeased)
			}
			if displaced := l.displacedStatus(); len(displaced) > 0 {
				t.Errorf("displaced: %v", displaced)
			}
		})
	}
}

func TestFormerHookGetsNoReservedLeaseUnasked(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"reserve.web": firstLeased})
	l.startContainer("zen_bell", firstLeased, firstLeased)
	l.startContainer("web", firstLeased, "error: address 10.77.0.100 ")
	l.startContainer("web", "", secondLeased)
	if l.macAt(firstLeased) == l.macAt(secondLeased) {
		t.Error("the hook and the service have the same MAC address")
	}
	l.stopContainers(firstLeased, secondLeased)
	l.startContainer("zen_bell", "", secondLeased)
	l.startContainer("web", "", firstLeased)
}

func TestGeneratedNameKeepsOwnClientIfServerGrantsAddress(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("web", firstLeased, firstLeased)
	l.wantClient(leasedPool, "zen_bell", firstLeased, firstLeased, "dhcp=lan0")
}

// Without a valid lease to use, the name's client would only spend the hook's second try, with its mac_address.
func TestHookKeepsOwnClientIfServerIgnoresIt(t *testing.T) {
	l, server := newPendingHost(t)
	l.runWithMAC(server, nasMAC, nil)
	l.clock = l.clock.Add(2 * time.Hour)
	server.err = dhcp.ErrSilent
	l.startContainer("zen_bell", firstLeased, firstLeased)
	server.err = nil
	subnet, a := netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(firstLeased)
	if err := l.SetDHCPClient(t.Context(), "lan0", subnet, a, nasMAC, nil); err != nil {
		t.Error(err)
	}
}

// The router reserves the address for one MAC address, and so refuses the stand-in, which has another.
func TestStandInLeavesOwnerItsMAC(t *testing.T) {
	subnet, a := netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(firstLeased)
	for name, c := range map[string]struct{ owner, standIn options.MAC }{
		"only the owner has --mac-address":    {owner: nasMAC},
		"only the stand-in has --mac-address": {standIn: nasMAC},
	} {
		t.Run(name, func(t *testing.T) {
			l, server := newPendingHost(t)
			server.err = nil
			l.orderSays(Order{Do: "reserve", Name: "web", Address: a}, "is reserved")
			l.attach("web", c.owner)
			l.dhcp.Servers = reservingServer{l.server, l.macAt(firstLeased)}
			l.stopContainers(firstLeased)

			l.startContainer("zen_bell", firstLeased, firstLeased)
			err := l.SetDHCPClient(t.Context(), "lan0", subnet, a, c.standIn, nil)
			if err == nil || strings.Contains(err.Error(), "web") {
				t.Fatalf("got %v; want a refusal that is not about web", err)
			}
			l.stopContainers(firstLeased)
			l.startContainer("web", "", firstLeased)
		})
	}
}

func TestRenamedContainerIsNoStandIn(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("zen_bell", firstLeased, firstLeased)
	l.mustRename("zen_bell", "web")
	if got := l.NameOf("lan0", netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(firstLeased)); got != "web" {
		t.Errorf("the driver takes web for %s", got)
	}
}
