//go:build e2e

package daemon

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/leases"
)

// The tests in this file wait for real lease times, so they run in parallel.

func first(address string) netip.Addr {
	p, _ := netip.ParsePrefix(address)
	return p.Addr()
}

// TestStatusFollowsReconfiguredDHCPServer checks that a DHCP server's new options appear in the status. After its range
// changes, the server refuses the renewal. The status shows that, the log has it once, and the container is not
// affected.
func TestStatusFollowsReconfiguredDHCPServer(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.config.Lease, l.config.Last = 4*time.Second, netip.MustParseAddr("10.77.0.150")
	server := dhcptest.Start(t, dhcptest.Kea, l.router, l.config)
	l.start()
	id, _, _ := l.pool("", `"dhcp":"lan0"`)
	web := l.request(id, "", "web")
	server.Change(func(c *dhcptest.Config) { c.MTU, c.DNS = 1300, []netip.Addr{netip.MustParseAddr("10.77.0.9")} })
	l.await("new options", func(s leases.Status) bool {
		lease := s.Leases[0].Lease
		return lease.MTU == 1300 && len(lease.DNS) == 1 && s.Leases[0].LastError == ""
	})

	const warning = "was not extended"
	before := strings.Count(l.Log(), warning) // A renewal may have failed during the server's restart.
	server.Stop()
	l.config.First, l.config.Last = netip.MustParseAddr("10.77.0.200"), netip.MustParseAddr("10.77.0.220")
	dhcptest.Start(t, dhcptest.Kea, l.router, l.config)
	s := l.await("refused", func(s leases.Status) bool {
		return s.Counts.Refused >= 3 && strings.HasPrefix(s.Leases[0].LastError, "refused: ")
	})
	if len(s.Leases) != 1 || s.Leases[0].Address != first(web) {
		t.Errorf("%s: %+v", web, s)
	}
	if n := strings.Count(l.Log(), warning) - before; n != 1 {
		t.Errorf("said %d times that the lease was not extended", n)
	}
	l.release(id, web)
	if got := first(l.request(id, "", "web")); got.Less(l.config.First) || l.config.Last.Less(got) {
		t.Errorf("recreated: %s", got)
	}
}

// bridged connects the router to a bridge of the host named lan0, instead of a network card.
func (l *lan) bridged() {
	l.host.Exec("ip", "link", "set", "lan0", "down")
	l.host.Exec("ip", "link", "set", "lan0", "name", "port0")
	l.host.Exec("ip", "link", "set", "port0", "up")
	l.plug("port0")
}

// plug creates the bridge lan0 with these ports.
func (l *lan) plug(ports ...string) {
	l.host.Exec("ip", "link", "add", "lan0", "type", "bridge", "forward_delay", "0")
	for _, p := range ports {
		l.host.Exec("ip", "link", "set", p, "master", "lan0")
	}
	l.host.Exec("ip", "link", "set", "lan0", "up")
}

// leased repeats an address request until it succeeds, because a new bridge has no carrier at first.
func (l *lan) leased(id, name string) (a string) {
	l.t.Helper()
	waittest.For(l.t, "lease an address", func() error {
		a = l.request(id, "", name)
		if !first(a).IsValid() {
			return errors.New(a)
		}
		return nil
	})
	return a
}

// TestSecondDHCPServerTakesOverLease stops the DHCP server that granted a lease. The other server must take over the
// lease.
func TestSecondDHCPServerTakesOverLease(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.bridged()
	second := netnstest.New(t)
	l.host.Do(func() {
		l.host.Exec("ip", "link", "add", "port1", "type", "veth", "peer", "name", "lan1")
		l.host.Exec("ip", "link", "set", "port1", "up", "master", "lan0")
		second.Take("lan1", "eth0", netip.MustParsePrefix("10.77.0.2/24"))
	})
	l.config.Lease = 22 * time.Second
	servers := map[string]*dhcptest.Server{
		"10.77.0.1": dhcptest.Start(t, dhcptest.ISC, l.router, l.config),
		"10.77.0.2": dhcptest.Start(t, dhcptest.ISC, second, l.config),
	}
	l.start()
	id, _, _ := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	web := l.leased(id, "web")
	granted := l.leases().Leases[0].Lease.Server.String()
	servers[granted].Stop()
	s := l.await("taken over", func(s leases.Status) bool { return s.Leases[0].Lease.Server.String() != granted })
	if now := s.Leases[0]; now.Address != first(web) || now.LastError != "" || s.Counts.Extended == 0 {
		t.Errorf("%s of %s: %+v", web, granted, s)
	}
}

func TestLeaseIsRenewedAfterParentIsRecreated(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.bridged()
	l.config.Lease = 6 * time.Second
	dhcptest.Start(t, dhcptest.ISC, l.router, l.config)
	l.start()
	id, _, _ := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	web := l.leased(id, "web")
	l.host.Exec("ip", "link", "delete", "lan0")
	l.await("no link", func(s leases.Status) bool {
		return s.Counts.Silent > 0 && strings.Contains(s.Leases[0].LastError, "no such link")
	})
	l.plug("port0")
	s := l.await("extended again", func(s leases.Status) bool { return s.Counts.Extended >= 2 && s.Leases[0].LastError == "" })
	if s.Leases[0].Address != first(web) {
		t.Errorf("%s: %+v", web, s)
	}
}

// TestDualStackLeasesShareOneMAC checks that one MAC address gets a lease of each IP family.
func TestDualStackLeasesShareOneMAC(t *testing.T) {
	t.Parallel()
	l := &lan{t: t, dir: t.TempDir(), host: netnstest.New(t), router: netnstest.New(t)}
	for _, ns := range []*netnstest.NS{l.host, l.router} {
		var err error
		// Make link-local addresses usable at once.
		ns.Do(func() { err = os.WriteFile("/proc/sys/net/ipv6/conf/default/accept_dad", []byte("0"), 0) })
		if err != nil {
			t.Fatal(err)
		}
	}
	four := netip.MustParsePrefix("10.77.0.0/24")
	l.host.Do(func() {
		l.host.Exec("ip", "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
		l.host.Exec("ip", "link", "set", "lan0", "up")
		l.router.Take("lan1", "eth0", netip.MustParsePrefix("10.77.0.1/24"), netip.MustParsePrefix("fd77::1/64"))
	})
	servers := []*dhcptest.Server{
		dhcptest.Start(t, dhcptest.Dnsmasq, l.router, dhcptest.Config{
			Link: "eth0", Subnet: four, First: netip.MustParseAddr("10.77.0.100"), Last: netip.MustParseAddr("10.77.0.250"),
			Lease: time.Hour, Router: netip.MustParseAddr("10.77.0.1"),
		}),
		dhcptest.Start(t, dhcptest.Kea, l.router, dhcptest.Config{
			Link: "eth0", Subnet: netip.MustParsePrefix("fd77::/64"), First: netip.MustParseAddr("fd77::100"), Last: netip.MustParseAddr("fd77::1ff"),
			Lease: 4 * time.Second,
		}),
	}
	l.start()
	_, refusal, _ := l.pool("", `"dhcp":"lan0","x":"y"`)
	l.contains("an unknown option", refusal, `"x"`)
	id4, _, _ := l.pool("", `"dhcp":"lan0"`)
	learn := func() map[string]any {
		_, m := l.Call(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"","SubPool":"","V6":true,"Options":{"dhcp":"lan0"}}`)
		return m
	}
	m := learn()
	l.want("subnet, learnt", fmt.Sprint(m["Pool"], m["Data"]), "fd77::/64map[com.docker.network.gateway:::/64]")
	l.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, m["PoolID"]))
	if granted := servers[1].Leases(); len(granted) > 0 {
		t.Errorf("asking which subnet there is took %v", granted)
	}
	l.host.Exec("ip", "address", "add", "fd77::5/80", "dev", "lan0")
	l.contains("the host's own subnet", fmt.Sprint(learn()["Error"]), "of a subnet that this host is in; set --subnet fd77::/80")
	l.host.Exec("ip", "address", "del", "fd77::5/80", "dev", "lan0")
	id6, pool6, none := l.pool("fd77::/64", `"dhcp":"lan0"`)
	l.want("subnet", pool6, "fd77::/64")
	l.want("gateway, which engines up to 27 else ask for", none, "::/64")
	l.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.enable_ipv6":true,`+
		`"com.docker.network.generic":{"mode":"macvlan","parent":"lan0"}},`+
		`"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.77.0.0/24","Gateway":"10.77.0.1/24"}],`+
		`"IPv6Data":[{"AddressSpace":"weft-local","Pool":"fd77::/64","Gateway":"`+none+`"}]}`)
	a4, a6 := l.request(id4, "", "web"), l.request(id6, "", "web")
	if !strings.HasPrefix(a4, "10.77.0.") || !strings.HasPrefix(a6, "fd77::1") {
		t.Fatalf("%s and %s", a4, a6)
	}
	m = l.Must(t, "NetworkDriver.CreateEndpoint",
		fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"AddressIPv6":%q},"Options":{}}`, netID, epID, a4, a6))
	mac := m["Interface"].(map[string]any)["MacAddress"]
	six := func() (s leases.Status) {
		for _, p := range statusOf(t, l.Plugin).Pools {
			for _, lease := range p.DHCP.Leases {
				if lease.MAC != mac {
					t.Errorf("the endpoint has %v, leased was %+v", mac, lease)
				}
			}
			if p.Pool == "fd77::/64" {
				s = *p.DHCP
			}
		}
		return s
	}
	waittest.For(t, "the IPv6 lease is extended twice", func() error {
		if s := six(); s.Counts.Extended < 2 {
			return fmt.Errorf("the status is %+v", s)
		}
		return nil
	})
	if s := six(); s.Counts.Silent+s.Counts.Refused > 0 || s.Leases[0].Address != first(a6) {
		t.Errorf("%+v", s)
	}
	for n, a := range []string{a4, a6} {
		if _, ok := servers[n].Leases()[first(a)]; !ok {
			t.Errorf("%s: the server has %v", a, servers[n].Leases())
		}
		l.AwaitLog(t, fmt.Sprintf("new lease of %s (container web)", first(a)))
	}
	if log := l.Log(); strings.Count(log, "new lease of") != 2 || strings.Contains(log, "changed lease of") {
		t.Errorf("renewals are logged:\n%s", log)
	}
	// If a container fails to start for lack of an IPv6 address, weft must release the IPv4 lease: the engine does not.
	before := len(servers[0].Leases())
	for range 3 {
		l.request(id4, "", "")
		l.contains("an address that DHCPv6 does not have", l.request(id6, "fd77::9", ""), "refused by DHCP server")
	}
	granted(t, servers[0], before)
	l.Must(t, "NetworkDriver.DeleteEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, netID, epID))
	l.release(id6, a6)
	l.restart()
	l.want("recreated, after a kill", l.request(id6, "", "web"), a6)
	l.Must(t, "NetworkDriver.DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, netID))
}

// TestAddressCommandReservesAndReleasesLeases covers reservations with a MAC address, and releases with `weft address`.
func TestAddressCommandReservesAndReleasesLeases(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	id, _, _ := l.pool("10.77.0.0/24", `"dhcp":"lan0","reserve.db":"10.77.0.150,02:00:00:00:00:50","reserve.far":"10.77.0.20"`)
	weft := func(args string) string {
		t.Helper()
		_, out, errs := l.Weft(t, strings.Fields(args)...)
		return out + errs
	}
	l.want("reserved", l.request(id, "", "db"), "10.77.0.150/24")
	l.contains("reserved, and the server has other plans", l.request(id, "", "far"), "refused by DHCP server")
	l.contains("what is another's", l.request(id, "10.77.0.150", "web"), "is reserved for db")
	if s := l.leases().Leases; len(s) != 1 || s[0].MAC != "02:00:00:00:00:50" || s[0].Name != "db" {
		t.Errorf("%+v", s)
	}
	other := l.request(id, "", "")
	serverHas := func(a string) bool {
		_, ok := server.Leases()[first(a)]
		return ok
	}
	l.contains("release", weft("address release --force "+first(other).String()), "is free")
	waittest.Until(t, "the server frees "+other, func() bool { return !serverHas(other) })
	l.release(id, "10.77.0.150")
	waittest.Until(t, "the server keeps the reserved address", func() bool { return serverHas("10.77.0.150/24") })
	l.restart()
	l.want("made again after a kill", l.request(id, "", "db"), "10.77.0.150/24")
	l.contains("reserve", weft("address reserve nas 10.77.0.160 02:00:00:00:00:60"), "is reserved for nas")
	l.want("reserved by command", l.request(id, "", "nas"), "10.77.0.160/24")
	if s := l.leases().Leases; len(s) != 2 || s[1].MAC != "02:00:00:00:00:60" {
		t.Errorf("%+v", s)
	}
}

// TestKillsWhileLeasingLoseNoLease kills the plugin several times at arbitrary moments of requests and
// releases. In the end, the status has exactly the server's leases.
func TestKillsWhileLeasingLoseNoLease(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	id, _, _ := l.pool("", `"dhcp":"lan0"`)
	var mu sync.Mutex
	live := map[string]bool{}
	cut := map[string]int{} // the number of calls that a kill interrupted
	// call returns false if the process died meanwhile.
	call := func(method, body string, into *string) bool {
		status, m, err := l.Post("IpamDriver."+method, body)
		if err != nil {
			mu.Lock()
			defer mu.Unlock()
			cut[method]++
			return false
		}
		if into != nil {
			*into, _ = m["Address"].(string)
		}
		return status == http.StatusOK
	}
	for round := range 12 {
		var wg sync.WaitGroup
		for worker := range 3 {
			wg.Go(func() {
				name := []string{"null", `{"com.docker.network.endpoint.name":"web"}`,
					fmt.Sprintf(`{"com.docker.network.endpoint.name":"n%d"}`, round%4)}[worker]
				for { // The loop ends when the plugin is killed.
					var a string
					if !call("RequestAddress", fmt.Sprintf(`{"PoolID":%q,"Address":"","Options":%s}`, id, name), &a) {
						return
					}
					mu.Lock()
					if live[a] {
						t.Errorf("%s was granted twice", a)
					}
					live[a] = true
					release := len(live) > 20 || rand.IntN(3) > 0
					if release {
						delete(live, a) // The engine never repeats a release.
					}
					mu.Unlock()
					if release && !call("ReleaseAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, id, first(a)), nil) {
						return
					}
				}
			})
		}
		time.Sleep(time.Duration(rand.IntN(150)) * time.Millisecond) // Kill the plugin at a random moment.
		l.Kill()
		wg.Wait()
		l.start()
		l.AwaitServing(t)
	}
	// Releases are quick, so send many at once, and kill the plugin at the first response.
	waittest.Until(t, "a release is cut off", func() bool {
		if cut["ReleaseAddress"] > 0 {
			return true
		}
		list := l.atOnce(id, 16)
		var wg sync.WaitGroup
		for _, a := range list {
			wg.Go(func() {
				call("ReleaseAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, id, first(a)), nil)
				l.Kill()
			})
		}
		wg.Wait()
		l.start()
		return false
	})
	t.Logf("cut off: %v", cut)
	if cut["RequestAddress"] == 0 {
		t.Error("no request was cut off")
	}
	l.restart()
	l.AwaitServing(t)
	known := map[netip.Addr]bool{}
	waittest.For(t, "the leases left by the last kill are released", func() error {
		clear(known)
		for _, p := range statusOf(t, l.Plugin).Pools {
			for _, lease := range p.DHCP.Leases {
				known[lease.Address] = true
			}
			for _, n := range p.Names {
				known[n.Address] = true
			}
		}
		has := slices.SortedFunc(maps.Keys(server.Leases()), netip.Addr.Compare)
		if want := slices.SortedFunc(maps.Keys(known), netip.Addr.Compare); !slices.Equal(has, want) {
			return fmt.Errorf("the server has leased %v, known are %v", has, want)
		}
		return nil
	})
	for a := range live {
		if !known[first(a)] {
			t.Errorf("%s is lost", a)
		}
		l.release(id, a)
	}
}
