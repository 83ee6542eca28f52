package ipam

import (
	"context"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

// slowAcquire is a DHCP server that runs a function during each Acquire call.
type slowAcquire struct {
	*modelServer
	meanwhile func()
}

func (s slowAcquire) Acquire(ctx context.Context, link string, st dhcp.Identity, want netip.Addr, within netip.Prefix) (dhcp.Lease, error) {
	s.meanwhile()
	return s.modelServer.Acquire(ctx, link, st, want, within)
}

func TestLeaseIsNotRenewedWhileItsMACChanges(t *testing.T) {
	l := newDHCPHost(t, nil)
	a := netip.MustParsePrefix(l.addressFor(leasedPool, "", ""))
	l.clock = l.clock.Add(31 * time.Minute)
	l.dhcp.Servers = slowAcquire{l.server, func() {
		var running sync.WaitGroup
		l.dhcp.ExtendDue(t.Context(), &running)
		running.Wait()
	}}
	mac := options.MAC{2, 0, 0, 0, 0, 9}
	if err := l.SetDHCPClient(t.Context(), "lan0", a.Masked(), a.Addr(), mac, nil); err != nil {
		t.Error(err)
	}
	if l.server.asked > 0 {
		t.Errorf("asked %d times for more time meanwhile", l.server.asked)
	}
	if got, ok := l.MACOf("lan0", a.Masked(), a.Addr()); !ok || got != mac {
		t.Errorf("client %v %v", got, ok)
	}
	if got := l.do("free " + leasedPool + " " + strings.TrimSuffix(a.String(), "/24")); got != "ok" || len(l.server.leases) > 0 {
		t.Errorf("%s, left %v", got, l.server.leases)
	}
}

// The DHCP servers of two LANs have leased the same address. Each network gets its own lease.
func TestSameAddressOnTwoLANsHasSeparateLeases(t *testing.T) {
	l := newDHCPHost(t, nil)
	pools := map[string]string{"lan0": leasedPool, "lan1": "dhcp=lan1," + leasedSubnet}
	if id, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan1"}); err != nil || id != pools["lan1"] {
		t.Fatal(id, err)
	}
	a := netip.MustParsePrefix(l.addressFor(leasedPool, "", ""))
	clear(l.server.leases) // the other LAN's server does not know the first LAN's leases
	if b := l.addressFor(pools["lan1"], "", ""); b != a.String() {
		t.Fatalf("%s and %s, want the same address", a, b)
	}
	macs := map[string]options.MAC{"lan0": {2, 0, 0, 0, 0, 8}, "lan1": {2, 0, 0, 0, 0, 9}}
	for lan, mac := range macs {
		clear(l.server.leases)
		if err := l.SetDHCPClient(t.Context(), lan, a.Masked(), a.Addr(), mac, nil); err != nil {
			t.Error(err)
		}
	}
	for lan, want := range macs {
		if got, ok := l.MACOf(lan, a.Masked(), a.Addr()); !ok || got != want {
			t.Errorf("%s: client %v %v, want %v", lan, got, ok, want)
		}
	}
}

// On one LAN, a network without DHCP shares the subnet with a DHCP network. The MAC addresses reserved in the first
// network stay known.
func TestReservedMACIsFoundBesideDHCPPoolOfSameSubnet(t *testing.T) {
	l := newDHCPHost(t, nil)
	mac := options.MAC{2, 0, 0, 0, 0, 7}
	id, err := l.createPool(leasedSubnet, map[string]string{"reserve.web": "10.77.0.200,02:00:00:00:00:07"})
	if err != nil {
		t.Fatal(err)
	}
	a := netip.MustParsePrefix(l.addressFor(id, "web", ""))
	if got, ok := l.MACOf("lan0", a.Masked(), a.Addr()); !ok || got != mac {
		t.Errorf("client of %s: %v %v, want %v", a, got, ok, mac)
	}
}

func (l *dhcpHost) setName(a netip.Prefix, name string) {
	l.tb.Helper()
	if err := l.SetContainerName(l.tb.Context(), "lan0", a.Masked(), a.Addr(), name); err != nil {
		l.tb.Fatal(err)
	}
}

func TestLateContainerNameBecomesDHCPHostname(t *testing.T) {
	for name, c := range map[string]struct {
		network, endpoint map[string]string
		want              string
		restart           bool
		requests          int
	}{
		"default":               {want: "web", requests: 1},
		"identifier by name":    {network: map[string]string{"client_id": "name", "client_id.web": "x", "vendor_class.web": "x"}, want: "web", requests: 1},
		"none for the network":  {network: map[string]string{"hostname": "none"}},
		"none for the name":     {network: map[string]string{"hostname.web": "none"}},
		"set for the name":      {network: map[string]string{"hostname.web": "www"}, want: "www", requests: 1},
		"none for the endpoint": {endpoint: map[string]string{"hostname": "none"}},
		"none, and a restart":   {endpoint: map[string]string{"hostname": "none"}, restart: true},
		"set for the endpoint":  {endpoint: map[string]string{"hostname": "door"}, want: "door"},
		"the endpoint wins":     {network: map[string]string{"hostname": "none"}, endpoint: map[string]string{"hostname": "name"}, want: "web", requests: 1},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, c.network)
			a := netip.MustParsePrefix(l.addressFor(leasedPool, "", ""))
			if err := l.SetDHCPClient(t.Context(), "lan0", a.Masked(), a.Addr(), options.MAC{}, c.endpoint); err != nil {
				t.Fatal(err)
			}
			if c.restart {
				l.restart()
			}
			want := l.only().leases.At(a.Addr()).Identity
			want.Name = c.want
			for range 2 {
				l.setName(a, "web")
				l.run()
				l.setName(a, "web")
				l.run()
				l.restart()
				if have := l.only().leases.At(a.Addr()).Identity; !reflect.DeepEqual(have, want) || l.server.asked != c.requests {
					t.Errorf("%+v after %d requests, want %+v after %d", have, l.server.asked, want, c.requests)
				}
			}
		})
	}
}

// SetContainerName waits neither for the DHCP server nor for a renewal in progress.
func TestSetContainerNameDoesNotWaitForDHCPServer(t *testing.T) {
	l := newDHCPHost(t, nil)
	a := netip.MustParsePrefix(l.addressFor(leasedPool, "", ""))
	l.server.hang = make(chan struct{})
	l.clock = l.clock.Add(31 * time.Minute)
	var running sync.WaitGroup
	l.dhcp.ExtendDue(t.Context(), &running)
	l.setName(a, "web")
	running.Wait()
	if at, ok := l.dhcp.Next(); !ok || at.After(l.clock) {
		t.Errorf("the next request is at %s, not at once", at)
	}
	l.restart()
	if name := l.only().leases.At(a.Addr()).Identity.Name; name != "web" {
		t.Errorf("the record has the name %q", name)
	}
}
