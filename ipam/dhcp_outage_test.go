package ipam

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/testutil/drivertest"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/options"
)

// outage is a DHCP server that cannot be reached while err is set.
type outage struct {
	*modelServer
	err      error
	requests atomic.Int32 // number of requests for new leases while err is set
}

func (o *outage) AcquireAfter(
	ctx context.Context, link string, s dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	if o.err != nil {
		o.requests.Add(1)
		return dhcp.Lease{}, o.err
	}
	return o.modelServer.AcquireAfter(ctx, link, s, want, within, first)
}

func (o *outage) Acquire(ctx context.Context, link string, s dhcp.Identity, want netip.Addr, within netip.Prefix) (dhcp.Lease, error) {
	return o.AcquireAfter(ctx, link, s, want, within, func(dhcp.Lease) error { return nil })
}

func (o *outage) Extend(ctx context.Context, link string, s dhcp.Identity, l dhcp.Lease) (dhcp.Lease, error) {
	if o.err != nil {
		return dhcp.Lease{}, o.err
	}
	return o.modelServer.Extend(ctx, link, s, l)
}

// reboot starts the IPAM as after a boot, some time later. Requests to the server fail with err.
func (l *dhcpHost) reboot(after time.Duration, err error) *outage {
	l.tb.Helper()
	l.clock = l.clock.Add(after)
	l.more = func(c *testConfig) { c.Rebooted = true }
	l.restart()
	l.more = nil
	o := &outage{modelServer: l.server, err: err}
	l.dhcp.Servers = o
	return o
}

// startContainer requests an address for a container, and fails the test unless the result begins with want.
func (l *dhcpHost) startContainer(name, ip, want string) {
	l.tb.Helper()
	got := l.addressFor(leasedPool, name, ip)
	if !strings.HasPrefix(got, want) {
		l.tb.Fatalf("container %q: %s, want %s", name, got, want)
	}
}

// stopContainers releases addresses, as the engine does when containers stop, and at boot for those that ran before.
func (l *dhcpHost) stopContainers(addresses ...string) {
	l.tb.Helper()
	for _, a := range addresses {
		got := l.do("free " + leasedPool + " " + a)
		if got != "ok" {
			l.tb.Fatalf("release %s: %s", a, got)
		}
	}
}

func (l *dhcpHost) leaseRecords() int {
	l.tb.Helper()
	list, err := l.bolt.List(l.tb.Context(), "ipam/lease/")
	if err != nil {
		l.tb.Fatal(err)
	}
	return len(list)
}

const (
	firstLeased  = "10.77.0.100"
	secondLeased = "10.77.0.101"
	noServer     = "error: no DHCP server answered"
)

// Containers start with their unexpired leases, which are confirmed when the server is back.
func TestLeaseIsReusedAfterPowerCut(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string // the containers' names
		options       map[string]string
		err           error
		downtime      time.Duration
		cleanShutdown bool
	}{
		"names":             {first: "a", second: "b", err: dhcp.ErrSilent, downtime: time.Minute},
		"no names":          {err: dhcp.ErrSilent, downtime: time.Minute},
		"no bindings":       {first: "a", second: "b", options: map[string]string{"keep": "0"}, err: dhcp.ErrSilent},
		"clean shutdown":    {first: "a", second: "b", err: dhcp.ErrSilent, downtime: time.Minute, cleanShutdown: true},
		"no carrier":        {first: "a", second: "b", err: dhcp.ErrLinkNotReady, downtime: time.Minute},
		"fallback range":    {first: "a", second: "b", options: map[string]string{"dhcp_fallback": "10.77.0.241-244"}, err: dhcp.ErrSilent},
		"clock in the past": {first: "a", second: "b", err: dhcp.ErrSilent, downtime: -50 * 365 * 24 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, c.options)
			l.startContainer(c.first, "", firstLeased)
			l.startContainer(c.second, "", secondLeased)
			if c.cleanShutdown {
				l.after(dhcprules.BriefRun)
				l.stopContainers(firstLeased, secondLeased)
			}
			o := l.reboot(c.downtime, c.err)
			l.stopContainers(firstLeased, secondLeased)
			l.startContainer(c.first, "", firstLeased)
			l.startContainer(c.second, "", secondLeased)
			l.stopContainers(secondLeased) // the container crashes, and Docker restarts it
			l.startContainer(c.second, "", secondLeased)
			if o.requests.Load() != 1 || l.server.released > 0 {
				t.Errorf("%d starts waited for the server, want 1; %d leases released", o.requests.Load(), l.server.released)
			}
			l.after(10 * time.Second)
			l.run()
			if s := l.only().leases.Status(); s.Leases[0].LastError == "" || s.Counts.Granted > 0 {
				t.Errorf("without a server: %+v", s)
			}
			o.err = nil
			l.after(10 * time.Second)
			l.run()
			if s := l.only().leases.Status(); s.Counts.Extended != 2 || s.Leases[0].LastError != "" || s.Leases[1].LastError != "" {
				t.Errorf("10 s after the server is back: %+v", s)
			}
		})
	}
}

func TestEndedLeaseIsNotReused(t *testing.T) {
	address := netip.MustParseAddr(firstLeased)
	giveAway := func(l *dhcpHost) { l.server.leases[address] = serverLease{foreignClient, l.clock.Add(2 * time.Hour)} }
	for name, c := range map[string]struct {
		container string
		end       func(l *dhcpHost)
	}{
		"released": {"", func(l *dhcpHost) { l.stopContainers(firstLeased) }},
		"expired while stopped": {"a", func(l *dhcpHost) {
			l.stopContainers(firstLeased)
			l.after(time.Hour)
		}},
		"renewal refused": {"a", func(l *dhcpHost) {
			giveAway(l)
			l.after(31 * time.Minute)
			l.run()
		}},
		"confirmation refused": {"a", func(l *dhcpHost) {
			o := l.reboot(time.Minute, dhcp.ErrSilent)
			l.stopContainers(firstLeased)
			l.startContainer("a", "", firstLeased)
			giveAway(l)
			o.err = nil
			l.after(10 * time.Second)
			l.run()
		}},
		"refused at a start": {"a", func(l *dhcpHost) {
			l.stopContainers(firstLeased)
			giveAway(l)
			l.startContainer("a", firstLeased, "error")
		}},
		"only offered": {"a", func(l *dhcpHost) {
			l.stopContainers(firstLeased)
			l.server.lose = true
			l.startContainer("a", "", noServer)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			l.startContainer(c.container, "", firstLeased)
			c.end(l)
			l.reboot(0, dhcp.ErrSilent)
			l.stopContainers(firstLeased)
			l.startContainer(c.container, "", noServer)
			if n := l.leaseRecords(); n > 0 {
				t.Errorf("%d records of leases are left", n)
			}
		})
	}
}

// A saved lease is given up if a LAN device uses its address.
func TestReusedLeaseIsProbed(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("a", "", firstLeased)
	l.reboot(time.Minute, dhcp.ErrSilent)
	l.stopContainers(firstLeased)
	probes := 0
	l.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error {
		probes++
		return errors.New("a printer has it")
	}
	l.startContainer("a", "", noServer)
	if probes != 1 || l.leaseRecords() > 0 {
		t.Errorf("%d probes, %d records of leases", probes, l.leaseRecords())
	}
}

// The saved lease of a name goes to no other container, and a request with --ip gets no other address.
func TestSavedLeaseGoesOnlyToItsOwnClient(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("a", "", firstLeased)
	l.startContainer("", "", secondLeased)
	l.startContainer("", "10.77.0.105", "10.77.0.105")
	o := l.reboot(time.Minute, dhcp.ErrSilent)
	l.stopContainers(firstLeased, secondLeased, "10.77.0.105")
	l.startContainer("b", "", noServer)
	l.startContainer("", firstLeased, noServer)
	l.startContainer("", "10.77.0.105", "10.77.0.105")
	l.startContainer("", "", secondLeased)
	l.startContainer("", "", noServer)
	o.err = nil
	l.after(10 * time.Second)
	l.run()
	if counts := l.only().leases.Counts; counts.Extended != 2 {
		t.Errorf("the server has not confirmed both: %+v", counts)
	}
}

// A router that has lost its leases gives the address of a stopped container to a container of another network on the
// same LAN. After a power cut, the address still belongs to the second container.
func TestSavedLeaseEndsWhenAnotherNetworkLeasesItsAddress(t *testing.T) {
	l := newDHCPHost(t, nil)
	other, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan0"})
	if err != nil {
		t.Fatal(err)
	}
	startOnOther := func() {
		t.Helper()
		if got := l.addressFor(other, "b", ""); got != firstLeased+"/24" {
			t.Fatalf("container b: %s, want %s", got, firstLeased)
		}
	}
	l.startContainer("a", "", firstLeased)
	l.stopContainers(firstLeased)
	clear(l.server.leases)
	startOnOther()
	l.reboot(time.Minute, dhcp.ErrSilent)
	wantResults(t, l.testHost, "free "+other+" "+firstLeased, "ok")
	l.startContainer("a", "", noServer)
	startOnOther()
}

// After a boot with a working DHCP server, the saved leases of unnamed containers do not block their addresses.
func TestSavedLeasesAreReleasedWhenServerAnswers(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("", "", firstLeased)
	l.startContainer("", "", secondLeased)
	l.reboot(time.Minute, nil)
	l.stopContainers(firstLeased, secondLeased)
	l.startContainer("", secondLeased, secondLeased)
	if len(l.server.leases) != 1 || l.leaseRecords() != 1 {
		t.Errorf("the server has %v, the disk %d leases", l.server.leases, l.leaseRecords())
	}
	l.reboot(time.Minute, nil)
	l.stopContainers(secondLeased)
	l.do("unpool " + leasedPool)
	if len(l.server.leases) > 0 || l.leaseRecords() > 0 {
		t.Errorf("without the network, the server has %v, the disk %d leases", l.server.leases, l.leaseRecords())
	}
}

// A container with its own MAC address also starts while the DHCP server is unreachable.
func TestReusedLeaseTakesEndpointOptions(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("a", "", firstLeased)
	l.reboot(time.Minute, dhcp.ErrSilent)
	l.stopContainers(firstLeased)
	l.startContainer("a", "", firstLeased)
	a, mac := netip.MustParseAddr(firstLeased), options.MAC{2, 0, 0, 0, 0, 9}
	err := l.SetDHCPClient(t.Context(), "lan0", netip.MustParsePrefix(leasedSubnet), a, mac, nil)
	if got := l.only().leases.At(a).Identity.MAC; err != nil || got != mac {
		t.Errorf("MAC address %x, %v", got, err)
	}
}

// The leases of containers that never return do not pile up.
func TestExpiredSavedLeasesAreDeleted(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("a", "", firstLeased)
	l.after(40 * time.Minute)
	l.startContainer("b", "", secondLeased)
	l.after(25 * time.Minute)
	l.stopContainers(secondLeased)
	if n := l.leaseRecords(); n != 1 {
		t.Errorf("%d records of leases, want the unexpired one", n)
	}
}

// Before Docker 29, requests have no names. The container without --ip starts first, after each of two power cuts.
func TestSavedLeaseOfExplicitAddressGoesToNoOtherContainer(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("", firstLeased, firstLeased)
	l.startContainer("", "", secondLeased)
	for range 2 {
		l.reboot(time.Minute, dhcp.ErrSilent)
		l.stopContainers(firstLeased, secondLeased)
		l.startContainer("", "", secondLeased)
		l.startContainer("", "", noServer)
		l.startContainer("", firstLeased, firstLeased)
	}
}

// macAt returns the MAC address of the container that has an address.
func (l *dhcpHost) macAt(address string) options.MAC {
	l.tb.Helper()
	mac, ok := l.MACOf("", netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(address))
	if !ok {
		l.tb.Fatalf("%s has no MAC address", address)
	}
	return mac
}

func TestReservedAddressStartsWithoutServerOrLease(t *testing.T) {
	const reserved = "10.77.0.103"
	for name, ip := range map[string]string{"pihole": "", "": reserved} { // before Docker 29, --ip stands for the name
		l := newDHCPHost(t, map[string]string{"reserve.pihole": reserved})
		l.startContainer(name, ip, reserved)
		mac := l.macAt(reserved)
		o := l.reboot(2*time.Hour, dhcp.ErrSilent)
		l.stopContainers(reserved)
		l.startContainer("other", reserved, "error")

		l.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { return errors.New("a printer has it") }
		l.startContainer(name, ip, "error: a printer has it")
		l.networks.CheckFree = drivertest.NoNetworks().CheckFree
		clear(l.server.leases)
		l.startContainer(name, ip, reserved)
		if got := l.macAt(reserved); got != mac {
			t.Errorf("the MAC address was %x, and is %x", mac, got)
		}

		o.err = nil
		l.after(10 * time.Second)
		l.run()
		if s := l.only().leases.Status(); s.Leases[0].LastError != "" || len(l.server.leases) != 1 {
			t.Errorf("with a server, which has %v: %+v", l.server.leases, s)
		}
	}
}

// shutDown stops containers and the IPAM as the engine does at a shutdown, where it waits a minute for another container.
func (l *dhcpHost) shutDown(addresses ...string) {
	l.tb.Helper()
	l.stopContainers(addresses...)
	l.after(time.Minute)
	if err := l.saveShutdownReleases(l.tb.Context()); err != nil {
		l.tb.Fatal(err)
	}
}

func TestContainerStartsAfterPowerCutThatOutlastsLease(t *testing.T) {
	fallback := map[string]string{"dhcp_fallback": "10.77.0.241-244"}
	for name, c := range map[string]struct {
		container, ip         string
		options               map[string]string
		pinned, cleanShutdown bool
	}{
		"name":              {container: "a"},
		"no name":           {},
		"--ip":              {container: "a", ip: firstLeased, options: fallback},
		"pin":               {ip: firstLeased, pinned: true},
		"shutdown":          {container: "a", cleanShutdown: true},
		"shutdown with pin": {ip: firstLeased, pinned: true, cleanShutdown: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, c.options)
			l.startContainer(c.container, c.ip, firstLeased)
			mac := l.macAt(firstLeased)
			if c.pinned {
				l.orderPin("pin", firstLeased)
			}
			var o *outage
			for range 2 {
				if c.cleanShutdown {
					l.shutDown(firstLeased)
				}
				o = l.reboot(48*time.Hour, dhcp.ErrSilent)
				l.stopContainers(firstLeased)
				l.startContainer(c.container, c.ip, firstLeased)
			}
			o.err = nil
			l.after(10 * time.Second)
			l.run()
			l.wantAtServer(firstLeased)
			if got := l.macAt(firstLeased); got != mac {
				t.Errorf("the MAC address was %x, and is %x", mac, got)
			}
		})
	}
}

func TestExplicitFallbackOverridesExpiredLease(t *testing.T) {
	for fallback, want := range map[string]string{"10.77.0.241-244": "10.77.0.241", "refuse": noServer} {
		l := newDHCPHost(t, map[string]string{"dhcp_fallback": fallback})
		l.startContainer("a", "", firstLeased)
		l.reboot(2*time.Hour, dhcp.ErrSilent)
		l.stopContainers(firstLeased)
		l.startContainer("a", "", want)
	}
}

// A server that has answered since the boot, and is silent now, may be full.
func TestExpiredLeaseIsNotReusedOnceServerHasAnswered(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("a", "", firstLeased)
	l.startContainer("b", "", secondLeased)
	o := l.reboot(2*time.Hour, nil)
	l.stopContainers(firstLeased, secondLeased)
	l.startContainer("b", "", secondLeased)
	o.err = dhcp.ErrSilent
	l.startContainer("a", "", noServer)
}

func TestStartWithoutServerRepeatsAfterExpiryUnlessServerHasAnswered(t *testing.T) {
	for serverHasAnswered, want := range map[bool]string{false: firstLeased, true: noServer} {
		l := newDHCPHost(t, nil)
		l.startContainer("a", "", firstLeased)
		o := l.reboot(time.Minute, nil)
		l.stopContainers(firstLeased)
		if serverHasAnswered {
			l.startContainer("b", "", secondLeased)
		}
		o.err = dhcp.ErrSilent
		l.startContainer("a", "", firstLeased)
		l.stopContainers(firstLeased)
		l.after(2 * time.Hour)
		l.startContainer("a", "", want)
	}
}

// The server refuses to extend the lease that the container released at its first stop.
func TestReleasedLeaseIsRequestedAnewAfterStartWithoutServer(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("a", "", firstLeased)
	l.shutDown(firstLeased)
	o := l.reboot(time.Minute, dhcp.ErrSilent)
	l.startContainer("a", "", firstLeased)
	o.err = nil
	l.after(10 * time.Second)
	l.run()
	l.wantAtServer(firstLeased)
}

func TestUnconfirmedLeaseIsConfirmedAfterPluginRestart(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("a", "", firstLeased)
	l.shutDown(firstLeased)
	l.reboot(time.Minute, dhcp.ErrSilent)
	l.startContainer("a", "", firstLeased)
	l.restart()
	l.after(10 * time.Second)
	l.run()
	l.wantAtServer(firstLeased)
}
