//go:build e2e

package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/leases"
)

// lan is a host with a network card lan0, a router at the other end of its cable, and a plugin on
// the host, called through its real socket.
type lan struct {
	*servetest.Plugin
	t            testing.TB
	dir          string
	host, router *netnstest.NS
	config       dhcptest.Config
}

func newLAN(tb testing.TB) *lan {
	tb.Helper()
	l := &lan{t: tb, dir: tb.TempDir(), host: netnstest.New(tb), router: netnstest.New(tb)}
	l.host.Do(func() {
		l.host.Exec("ip", "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
		l.host.Exec("ip", "link", "set", "lan0", "up")
		l.router.Take("lan1", "eth0", netip.MustParsePrefix("10.77.0.1/24"))
	})
	// The kernel reports a carrier a moment after both ends are up.
	waittest.Until(tb, "lan0 has a carrier", func() (up bool) {
		l.host.Do(func() { _, up = new(dhcp.Client).Carrier(tb.Context(), "lan0") })
		return up
	})
	// With leases of an hour, no renewal or expiry can end a test's wait for the server's leases.
	l.config = dhcptest.Config{
		Link: "eth0", Subnet: netip.MustParsePrefix("10.77.0.0/24"), First: netip.MustParseAddr("10.77.0.100"), Last: netip.MustParseAddr("10.77.0.250"),
		Lease: time.Hour, Router: netip.MustParseAddr("10.77.0.1"), MTU: 1400, Authoritative: true,
	}
	return l
}

func (l *lan) start(settings ...string) {
	l.t.Helper()
	l.Plugin = servetest.StartIn(l.t, l.host, l.dir, settings...)
}

// restart kills the plugin and restarts it.
func (l *lan) restart() {
	l.t.Helper()
	l.Kill()
	l.start()
}

func (l *lan) pool(subnet, options string) (id, pool, gateway string) {
	l.t.Helper()
	status, m := l.Call(l.t, "IpamDriver.RequestPool", fmt.Sprintf(`{"AddressSpace":"weft-local","Pool":%q,"SubPool":"","V6":%v,"Options":{%s}}`,
		subnet, strings.Contains(subnet, ":"), options))
	if status != 200 {
		return "", fmt.Sprint(m["Error"]), ""
	}
	data := m["Data"].(map[string]any)
	if g := data["com.docker.network.gateway"]; g != nil {
		gateway = g.(string)
	}
	return fmt.Sprint(m["PoolID"]), fmt.Sprint(m["Pool"]), gateway
}

func (l *lan) request(pool, address, name string) string {
	l.t.Helper()
	options := "null"
	if name != "" {
		options = fmt.Sprintf(`{"com.docker.network.endpoint.name":%q}`, name)
	}
	status, m := l.Call(l.t, "IpamDriver.RequestAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q,"Options":%s}`, pool, address, options))
	if status != 200 {
		return fmt.Sprint(m["Error"])
	}
	return fmt.Sprint(m["Address"])
}

func (l *lan) release(pool, address string) {
	l.t.Helper()
	a, _, _ := strings.Cut(address, "/")
	l.Must(l.t, "IpamDriver.ReleaseAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, pool, a))
}

func (l *lan) want(what, got, want string) {
	l.t.Helper()
	if got != want {
		l.t.Errorf("%s: %s, want %s", what, got, want)
	}
}

func (l *lan) contains(what, got, part string) {
	l.t.Helper()
	if !strings.Contains(got, part) {
		l.t.Errorf("%s: %s, want something with %q", what, got, part)
	}
}

// leases returns the status of the only pool with DHCP.
func (l *lan) leases() leases.Status {
	l.t.Helper()
	l.AwaitServing(l.t)
	for _, p := range statusOf(l.t, l.Plugin).Pools {
		if p.DHCP != nil {
			return *p.DHCP
		}
	}
	l.t.Fatal("no pool with DHCP")
	return leases.Status{}
}

// granted waits until the server has this many leases. It has to wait because a DHCPRELEASE gets no reply.
func granted(t *testing.T, server *dhcptest.Server, want int) {
	t.Helper()
	waittest.For(t, "the server's leases", func() error {
		if has := server.Leases(); len(has) != want {
			return fmt.Errorf("it has %d, want %d: %v", len(has), want, has)
		}
		return nil
	})
}

// TestDHCPLeasesAndReleasesAddresses leases addresses from a real server through the engine's calls.
func TestDHCPLeasesAndReleasesAddresses(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	id, pool, gateway := l.pool("", `"dhcp":"lan0"`)
	l.want("subnet", pool, "10.77.0.0/24")
	l.want("gateway", gateway, "10.77.0.1/24")
	if len(server.Leases()) != 0 {
		t.Errorf("asking which subnet there is took %v", server.Leases())
	}
	_, refusal, _ := l.pool("10.78.0.0/24", `"dhcp":"lan0"`)
	l.contains("another subnet", refusal, "hands out addresses of 10.77.0.0/24, not of 10.78.0.0/24; set --subnet 10.77.0.0/24")

	web := l.request(id, "", "web")
	if a, err := netip.ParsePrefix(web); err != nil || a.Bits() != 24 || a.Addr().Less(l.config.First) || l.config.Last.Less(a.Addr()) {
		t.Fatalf("leased %s", web)
	}
	wanted := "10.77.0.200" // The test requests this address, or another one if the server already gave it to "web".
	if strings.HasPrefix(web, wanted) {
		wanted = "10.77.0.199"
	}
	l.want("asked for", l.request(id, wanted, "db"), wanted+"/24")
	l.contains("asked for out of range", l.request(id, "10.77.0.20", "mail"), "10.77.0.20")
	first := l.request(id, "", "")
	second := l.request(id, "", "")
	granted(t, server, 4)
	status := l.leases()
	if len(status.Leases) != 4 || status.Counts.Granted != 4 || status.Leases[3].Name == "" && status.Leases[0].Lease.MTU != 1400 {
		t.Errorf("status: %+v", status)
	}

	// The lease of a name that has returned is saved; the others are released.
	l.release(id, web)
	l.want("restarted", l.request(id, "", "web"), web)
	l.release(id, web)
	l.release(id, first)
	granted(t, server, 3)
	l.restart()
	l.want("recreated, after a kill", l.request(id, "", "web"), web)
	l.want("a station without a name, again", l.request(id, "", ""), first)
	if len(l.leases().Leases) != 4 {
		t.Errorf("status: %+v", l.leases())
	}
	for _, a := range []string{web, wanted, first, second} {
		l.release(id, a)
	}
	l.restart()
	l.want("after a kill without any lease", l.request(id, "", "web"), web)
	l.release(id, web)
	l.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, id))
	if d := statusOf(t, l.Plugin); len(d.Pools) != 0 {
		t.Errorf("left: %+v", d.Pools)
	}
}

// TestDHCPWaitsForServerThatPings uses dnsmasq's default settings, with which the first offer takes more than 3 s. The
// offer supplies the router even if the user gave the subnet.
func TestDHCPWaitsForServerThatPings(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.config.Ping = true
	dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	_, pool, gateway := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	l.want("subnet and gateway", pool+" "+gateway, "10.77.0.0/24 10.77.0.1/24")
}

// atOnce requests n addresses at the same time. It turns ARP off, and so the probes, whose rate limit would refuse most
// of them. An engine requests a network's addresses one after the other.
func (l *lan) atOnce(pool string, n int) []string {
	l.t.Helper()
	l.host.Exec("ip", "link", "set", "lan0", "arp", "off")
	defer l.host.Exec("ip", "link", "set", "lan0", "arp", "on")
	all := make([]string, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { all[i] = l.request(pool, "", "") })
	}
	wg.Wait()
	return all
}

// TestDHCPServesHundredConcurrentRequests checks that concurrent DHCP exchanges stay apart. It runs alone, because
// the plugin gives each call 10 s.
func TestDHCPServesHundredConcurrentRequests(t *testing.T) {
	l := newLAN(t)
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	id, _, _ := l.pool("", `"dhcp":"lan0"`)
	all := l.atOnce(id, 100)
	leased, seen := server.Leases(), map[netip.Addr]bool{}
	for _, text := range all {
		a, err := netip.ParsePrefix(text)
		if err != nil {
			t.Errorf("one of them: %s", text)
			continue
		}
		if _, ok := leased[a.Addr()]; !ok || seen[a.Addr()] {
			t.Errorf("%s: granted %v, and given to another %v", a, ok, seen[a.Addr()])
		}
		seen[a.Addr()] = true
	}
	if s := l.leases(); len(leased) != 100 || len(s.Leases) != 100 || s.Counts.Granted != 100 {
		t.Errorf("the server has granted %d, status has %d of %d", len(leased), len(s.Leases), s.Counts.Granted)
	}
	// Releasing the pool releases all its leases at the server.
	l.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, id))
	granted(t, server, 0)
}

// BenchmarkDHCPAtOnce measures how long a hundred concurrent address requests take.
func BenchmarkDHCPAtOnce(b *testing.B) {
	l := newLAN(b)
	dhcptest.Start(b, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	var all time.Duration
	for b.Loop() {
		id, _, _ := l.pool("", `"dhcp":"lan0"`)
		begin := time.Now()
		addresses := l.atOnce(id, 100)
		took := time.Since(begin)
		for _, a := range addresses {
			if _, err := netip.ParsePrefix(a); err != nil {
				b.Fatal(a)
			}
		}
		if took >= 5*time.Second {
			b.Errorf("100 leases at once took %v", took)
		}
		all += took
		l.Must(b, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, id))
	}
	b.ReportMetric(all.Seconds()/float64(b.N), "s/100")
}

// TestDHCPPoolHidesHostsSubnetFromEngine checks that RequestPool does not return a subnet that the host is on, because
// the engine would then repeat its request forever.
func TestDHCPPoolHidesHostsSubnetFromEngine(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.host.Exec("ip", "address", "add", "10.77.0.5/24", "dev", "lan0")
	l.start()
	id, pool, gateway := l.pool("", `"dhcp":"lan0"`)
	l.want("subnet", pool, "0.0.0.0/0")
	l.want("gateway", gateway, "10.77.0.1/24")
	l.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":{"mode":"macvlan","parent":"lan0"}},`+
		`"IPv4Data":[{"AddressSpace":"weft-local","Pool":"0.0.0.0/0","Gateway":"10.77.0.1/24"}],"IPv6Data":[]}`)
	web := l.request(id, "", "web")
	end := strings.Repeat("e", 64)
	m := l.Must(t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q},"Options":{}}`, netID, end, web))
	mac := m["Interface"].(map[string]any)["MacAddress"]
	if s := l.leases().Leases; len(s) != 1 || s[0].MAC != mac {
		t.Errorf("the endpoint has %v, leased were %+v", mac, s)
	}
	given, pool, _ := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	l.want("a second network on the LAN, with its subnet", pool, "10.77.0.0/24")
	if other := l.request(given, "", "web"); other == web || !strings.HasPrefix(other, "10.77.0.") {
		t.Errorf("the same name there: %s, here %s", other, web)
	}
	l.Must(t, "NetworkDriver.DeleteEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, netID, end))
	l.Must(t, "NetworkDriver.DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, netID))
}

// TestDHCPPoolIsRefusedWithoutServer checks that a pool without a subnet is refused if no server replies, or if the
// link does not exist.
func TestDHCPPoolIsRefusedWithoutServer(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.start()
	_, refusal, _ := l.pool("", `"dhcp":"lan0"`)
	l.contains("no server", refusal, "no DHCP server answered on lan0")
	_, refusal, _ = l.pool("", `"dhcp":"lan7"`)
	l.contains("no link", refusal, "lan7")
}

// TestDHCPRecoversFromServerOutages covers a missing server, one that starts late, one that stops, and one that has
// lost all leases.
func TestDHCPRecoversFromServerOutages(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.start()
	id, pool, gateway := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	l.want("no server, but a subnet", pool+gateway, "10.77.0.0/24")
	refusal := l.request(id, "", "web")
	l.contains("no server", refusal, "no DHCP server answered on lan0")
	l.contains("what to do", refusal, "run `docker start` when the server is back, or create the network with --ipam-opt dhcp_fallback=RANGE")
	l.contains("no router", l.gateway(id), "gateway: no DHCP server answered on lan0")

	l.config.Lease = 6 * time.Second
	server := dhcptest.Start(t, dhcptest.ISC, l.router, l.config)
	web := l.request(id, "", "web")
	l.contains("the server has come", web, "/24")
	l.want("its router", l.gateway(id), "10.77.0.1/24")
	l.await("extended", func(s leases.Status) bool { return s.Counts.Extended >= 2 })
	server.Stop()
	l.await("nobody there", func(s leases.Status) bool { return s.Counts.Silent > 0 && s.Leases[0].LastError != "" })
	l.restart()
	l.await("the lease ends", func(s leases.Status) bool { return s.Counts.Expired == 1 && len(s.Leases) == 1 })
	server.Resume()
	l.await("the server is back", func(s leases.Status) bool { return s.Leases[0].LastError == "" })
	l.release(id, web)
	l.want("recreated", l.request(id, "", "web"), web)
}

// gateway requests an automatic gateway, as engines before 28 do, and returns the address or the error.
func (l *lan) gateway(pool string) string {
	l.t.Helper()
	status, m := l.Call(l.t, "IpamDriver.RequestAddress",
		fmt.Sprintf(`{"PoolID":%q,"Address":"","Options":{"RequestAddressType":"com.docker.network.gateway"}}`, pool))
	if status != 200 {
		return fmt.Sprint(m["Error"])
	}
	return fmt.Sprint(m["Address"])
}

// await waits until the status satisfies ok, and returns it.
func (l *lan) await(what string, ok func(leases.Status) bool) (s leases.Status) {
	l.t.Helper()
	waittest.For(l.t, what, func() error {
		s = l.leases()
		if !ok(s) {
			return fmt.Errorf("the status is %+v", s)
		}
		return nil
	})
	return s
}

// awaitGivingUp requests addresses from a silent server until the error says that the plugin gave up after the given
// number of seconds. It retries because the error reports the real elapsed time, which is longer if the machine stalls.
func (l *lan) awaitGivingUp(pool string, seconds int) {
	l.t.Helper()
	want := regexp.MustCompile(fmt.Sprintf(`no DHCP server answered on lan0 within %d(\.\d+)? s`, seconds))
	waittest.For(l.t, fmt.Sprintf("the plugin gives up after %d s", seconds), func() error {
		if got := l.request(pool, "", ""); !want.MatchString(got) {
			return errors.New(got)
		}
		return nil
	})
}
