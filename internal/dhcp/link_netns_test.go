package dhcp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// A client gives up within the engine's 10 s timeout, but waits long enough for a server that pings an address for 3 s.
func TestClientSendsThreeTimesWithinEightSeconds(t *testing.T) {
	var all time.Duration
	for _, w := range waits {
		all += w
	}
	if all != 8*time.Second || len(waits) != 3 {
		t.Errorf("%d questions within %s, want 3 within 8 s", len(waits), all)
	}
}

// An unusable link is reported in one line, and at once unless the link may become usable.
func TestAcquireExplainsWhyLinkIsUnusable(t *testing.T) {
	t.Parallel()
	host, router := newLAN(t)
	check := func(c *Client, link string, within netip.Prefix, want string) {
		t.Helper()
		_, err := c.Acquire(bounded(t), link, identity(1), netip.Addr{}, within)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v; want %q", link, err, want)
		}
	}
	check(shortTimeoutClient(), "none0", lan4, "DHCP on none0: there is no such link; connect the card")
	check(noRetryClient(), "a-name-that-is-too-long", lan4, "is not the name of a link")
	check(noRetryClient(), "lo", lan4, "the link is not Ethernet")

	host.Exec("ip", "link", "add", "down0", "type", "veth", "peer", "name", "down1")
	check(shortTimeoutClient(), "down0", lan4, "DHCP on down0: the link is down; set it up")

	host.Exec("sysctl", "-qw", "net.ipv6.conf.lan0.disable_ipv6=1")
	check(shortTimeoutClient(), "lan0", lan6, "the link has no IPv6 link-local address")

	router.Exec("ip", "link", "set", "eth0", "down")
	awaitNoCarrier(t, "lan0")
	check(shortTimeoutClient(), "lan0", lan4, "the link has no carrier")
}

// The client waits as long for a network card that comes up late, as at boot, as for a server's reply.
func TestAcquireWaitsForLateCarrier(t *testing.T) {
	t.Parallel()
	host, router := newLAN(t)
	n := &lan{t, dhcptest.Dnsmasq, dhcptest.Start(t, dhcptest.Dnsmasq, router, config4), lan4}
	router.Exec("ip", "link", "set", "eth0", "down")
	host.Exec("ip", "link", "set", "lan0", "down")
	if _, err := noRetryClient().Offer(bounded(t), "lan0", identity(1), false); !errors.Is(err, ErrLinkNotReady) {
		t.Errorf("an offer on a link that is down: %v", err)
	}
	for _, missing := range []string{"none0", ""} {
		c := &Client{Locate: func(context.Context, string, netip.Addr) string { return missing }}
		if _, err := c.Offer(bounded(t), "lan0", identity(1), false); !errors.Is(err, ErrLinkNotReady) {
			t.Errorf("an offer on the missing link %q: %v", missing, err)
		}
	}
	done := make(chan Lease, 1)
	go host.Do(func() {
		l, err := retryingClient().Acquire(t.Context(), "lan0", identity(1), netip.Addr{}, lan4)
		if err != nil {
			t.Error(err)
		}
		done <- l
	})
	time.Sleep(4 * linkPoll) // the client must not give up while the link is down
	host.Exec("ip", "link", "set", "lan0", "up")
	time.Sleep(4 * linkPoll) // the client must not give up while the link has no carrier
	router.Exec("ip", "link", "set", "eth0", "up")
	if l := <-done; l.Address.IsValid() {
		n.extend(identity(1), l)
	}
	ctx, cancel := context.WithCancel(t.Context())
	router.Exec("ip", "link", "set", "eth0", "down")
	awaitNoCarrier(t, "lan0")
	time.AfterFunc(100*time.Millisecond, cancel)
	if _, err := noRetryClient().Acquire(ctx, "lan0", identity(1), netip.Addr{}, lan4); !errors.Is(err, ErrLinkNotReady) {
		t.Errorf("nobody waits any more: %v", err)
	}
}

// A short loss of the carrier is detected even after the carrier is back.
func TestCarrierCountsLinkFlaps(t *testing.T) {
	t.Parallel()
	host, router := newLAN(t)
	changesWhen := func(want bool) (changes uint32) {
		t.Helper()
		// The kernel reports a carrier change with a delay, from a work queue.
		waittest.Until(t, fmt.Sprintf("lan0 has a carrier: %t", want), func() bool {
			var up bool
			changes, up = new(Client).Carrier(t.Context(), "lan0")
			return up == want
		})
		return changes
	}
	first := changesWhen(true)
	router.Exec("ip", "link", "set", "eth0", "down")
	changesWhen(false)
	router.Exec("ip", "link", "set", "eth0", "up")
	if n := changesWhen(true); n != first+2 {
		t.Errorf("%d changes of the carrier; before %d", n, first)
	}
	host.Do(func() {
		if n, up := new(Client).Carrier(t.Context(), "none0"); n != 0 || up {
			t.Errorf("a link that is not there: %d, %t", n, up)
		}
	})
}

func TestInvalidClientIdentityIsRejected(t *testing.T) {
	for want, change := range map[string]func(*Identity){
		"000000000000: not a unicast MAC address": func(s *Identity) { s.MAC = [6]byte{} },
		"017700000001: not a unicast MAC address": func(s *Identity) { s.MAC[0] = 1 },
		"DUID of 0 bytes":                         func(s *Identity) { s.DUID = nil },
		"DUID of 131 bytes":                       func(s *Identity) { s.DUID = make([]byte, 131) },
	} {
		s := identity(1)
		change(&s)
		if _, err := new(Client).Offer(t.Context(), "lan0", s, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v; want %q", s, err, want)
		}
	}
}

func TestInvalidAddressOrLeaseArgumentIsRejected(t *testing.T) {
	var c Client
	for _, tc := range []struct{ want, within string }{{"10.66.0.5", "10.77.0.0/24"}, {"10.77.0.5", "fd77::/64"}, {"fd77::5", "10.77.0.0/24"}} {
		_, err := c.Acquire(t.Context(), "lan0", identity(1), addr(tc.want), prefix(tc.within))
		if err == nil || !strings.HasSuffix(err.Error(), tc.want+" is outside "+tc.within) {
			t.Errorf("%s within %s: %v", tc.want, tc.within, err)
		}
	}
	for _, l := range []Lease{{}, {Address: prefix("10.77.0.5/24")}, {Server: addr("10.77.0.1")}, {Address: prefix("fd77::5/64"), Server: addr("10.77.0.1")}} {
		_, err := c.Extend(t.Context(), "lan0", identity(1), l)
		for _, err := range []error{err, c.Release(t.Context(), "lan0", identity(1), l), c.Decline(t.Context(), "lan0", identity(1), l)} {
			if err == nil || !strings.Contains(err.Error(), "not a lease") {
				t.Errorf("%v: %v", l, err)
			}
		}
	}
}

func TestAcquireWithoutServerReturnsErrSilent(t *testing.T) {
	t.Parallel()
	newLAN(t)
	for name, within := range map[string]netip.Prefix{"IPv4": lan4, "IPv6 (DHCPv6)": lan6} {
		start := time.Now()
		_, err := shortTimeoutClient().Acquire(t.Context(), "lan0", identity(1), netip.Addr{}, within)
		if !errors.Is(err, ErrSilent) || !strings.HasPrefix(err.Error(), "no DHCP server answered on lan0 within ") ||
			time.Since(start) < 700*time.Millisecond {
			t.Errorf("%s: %v", name, err)
		}
		if err != nil && strings.Contains(err.Error(), " s over "+name+": ") != within.Addr().Is6() {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRetransmissionFindsServerThatStartsLate(t *testing.T) {
	t.Parallel()
	host, router := newLAN(t)
	n := &lan{t, dhcptest.Dnsmasq, dhcptest.Start(t, dhcptest.Dnsmasq, router, config4), lan4}
	n.server.Stop()
	done := make(chan error)
	go func() {
		defer close(done)
		host.Do(func() {
			_, err := retryingClient().Acquire(t.Context(), "lan0", identity(1), netip.Addr{}, lan4)
			done <- err
		})
	}()
	time.Sleep(200 * time.Millisecond) // the client must not give up after its first attempt
	n.server.Resume()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A parent that is unplugged and plugged in again is a new link with the same name.
func TestExtendWorksAfterLinkIsRecreated(t *testing.T) {
	t.Parallel()
	host, router := newLAN(t)
	n := &lan{t, dhcptest.Dnsmasq, dhcptest.Start(t, dhcptest.Dnsmasq, router, config4), lan4}
	l := n.acquire(identity(1), netip.Addr{})
	host.Exec("ip", "link", "del", "lan0")
	if _, err := new(Client).Extend(t.Context(), "lan0", identity(1), l); err == nil {
		t.Error("extended over no link")
	}
	n.server.Stop()
	host.Exec("ip", "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
	host.Exec("ip", "link", "set", "lan0", "up")
	router.Take("lan1", "eth0", prefix("10.77.0.1/24"))
	awaitCarrier(t, "lan0")
	n.server.Resume()
	n.extend(identity(1), l)
}

// Two authoritative servers are on a bridge, each with its own address range. The first to reply grants the lease, and
// the other server's refusal to renew it is ignored.
func TestLeaseStaysWithFirstOfTwoServers(t *testing.T) {
	t.Parallel()
	for name, cfg := range families {
		t.Run(name, func(t *testing.T) {
			netnstest.Program(t, string(dhcptest.ISC))
			host, router := newLAN(t)
			host.Exec("ip", "link", "add", "br0", "type", "bridge")
			host.Exec("ip", "link", "set", "br0", "up")
			host.Exec("ip", "link", "set", "lan0", "master", "br0")
			second := newRouter(t)
			host.Exec("ip", "link", "add", "lan2", "type", "veth", "peer", "name", "lan3")
			host.Exec("ip", "link", "set", "lan2", "master", "br0", "up")
			second.Take("lan3", "eth0", prefix("10.77.0.2/24"), prefix("fd77::2/64"))
			awaitCarrier(t, "br0")

			other := cfg
			cfg.Authoritative, other.Authoritative = true, true
			cfg.Last = cfg.First
			other.First = cfg.First.Next()
			servers := []*dhcptest.Server{
				dhcptest.Start(t, dhcptest.Dnsmasq, router, cfg),
				dhcptest.Start(t, dhcptest.ISC, second, other),
			}
			l, err := retryingClient().Acquire(t.Context(), "br0", identity(1), netip.Addr{}, cfg.Subnet)
			if err != nil {
				t.Fatal(err)
			}
			for range 3 {
				next, err := retryingClient().Extend(t.Context(), "br0", identity(1), l)
				if err != nil {
					t.Fatal(err)
				}
				if next.Server != l.Server || string(next.ServerDUID) != string(l.ServerDUID) {
					t.Errorf("granted by %s, extended by %s", l.server(), next.server())
				}
				l = next
			}
			// Over IPv6, dnsmasq empties and rewrites its lease file after it has replied.
			var held []netip.Addr
			waittest.Until(t, "a server holds a lease", func() bool {
				for _, s := range servers {
					held = slices.AppendSeq(held, maps.Keys(s.Leases()))
				}
				return len(held) > 0
			})
			for _, a := range held {
				if a != l.Address.Addr() {
					t.Errorf("a server holds %s, the station has %s", a, l.Address)
				}
			}
			if len(held) != 1 {
				t.Errorf("%d servers hold a lease", len(held))
			}
		})
	}
}

func TestMayAwaitLinkEndsOnlyWaitForMissingLink(t *testing.T) {
	t.Parallel()
	_, router := newLAN(t)
	router.Exec("ip", "link", "set", "eth0", "down")
	awaitNoCarrier(t, "lan0")
	calls := map[string]int{}
	for link, c := range map[string]*Client{"none0": noRetryClient(), "lan0": shortTimeoutClient()} {
		c.MayAwaitLink = func(_ context.Context, name string) bool {
			calls[name]++
			return calls[name] < 3
		}
		if _, err := c.Acquire(bounded(t), link, identity(1), netip.Addr{}, lan4); !errors.Is(err, ErrLinkNotReady) {
			t.Errorf("%s: %v", link, err)
		}
	}
	if want := map[string]int{"none0": 3}; !maps.Equal(calls, want) {
		t.Errorf("calls of MayAwaitLink: %v, want %v", calls, want)
	}
}
