package dhcp

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// byValue compares the types of netip, whose fields go-cmp cannot read.
var byValue = cmp.Options{
	cmp.Comparer(func(a, b netip.Addr) bool { return a == b }),
	cmp.Comparer(func(a, b netip.Prefix) bool { return a == b }),
}

// lan is a test LAN with one DHCP server, whose clients use the link lan0.
type lan struct {
	*testing.T
	kind   dhcptest.Kind
	server *dhcptest.Server
	within netip.Prefix
}

// onEach runs f with each kind of server for the configuration's IP family, or only with the given kinds, concurrently
// and in separate namespaces.
func onEach(t *testing.T, cfg dhcptest.Config, f func(*lan), some ...dhcptest.Kind) {
	t.Helper()
	t.Parallel()
	if some == nil {
		some = kinds(t, cfg)
	}
	for _, kind := range some {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			_, router := newLAN(t)
			f(&lan{t, kind, dhcptest.Start(t, kind, router, cfg), cfg.Subnet})
		})
	}
}

// kinds returns the servers for the configuration's IP family. The default test tier uses only those that `make deps`
// installs.
func kinds(t *testing.T, cfg dhcptest.Config) []dhcptest.Kind {
	t.Helper()
	all := tiertest.Size(t, []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea}, []dhcptest.Kind{dhcptest.Dnsmasq})
	if cfg.Subnet.Addr().Is4() {
		all = append(all, dhcptest.Udhcpd)
	}
	return all
}

// acquire uses a new Client each time, so that no state is carried over.
func (n *lan) acquire(s Identity, want netip.Addr) Lease {
	n.Helper()
	l, err := retryingClient().Acquire(n.Context(), "lan0", s, want, n.within)
	if err != nil {
		n.Fatal(err)
	}
	n.wantLeased(l)
	return l
}

func (n *lan) extend(s Identity, l Lease) Lease {
	n.Helper()
	l2, err := retryingClient().Extend(n.Context(), "lan0", s, l)
	if err != nil {
		n.Fatal(err)
	}
	if l2.Address != l.Address || !l2.Granted.After(l.Granted) {
		n.Errorf("extended %s of %s as %s of %s", l.Address, l.Granted, l2.Address, l2.Granted)
	}
	return l2
}

// wantLeased checks that the server has the lease. The server counts whole seconds, from a moment between the client's
// first request and now.
func (n *lan) wantLeased(l Lease) {
	n.Helper()
	const rounding = 2 * time.Second
	ends := l.Granted.Add(l.Valid)
	n.awaitLeases(fmt.Sprintf("the server holds %s until %s", l.Address, ends), func(held map[netip.Addr]time.Time) bool {
		end := held[l.Address.Addr()]
		return end.After(ends.Add(-rounding)) && time.Until(end) < l.Valid+rounding
	})
}

func (n *lan) wantFree(a netip.Addr) {
	n.Helper()
	n.awaitLeases("the server frees "+a.String(), func(held map[netip.Addr]time.Time) bool {
		_, ok := held[a]
		return !ok
	})
}

// awaitLeases waits until the server's leases, with their ends, meet a condition.
func (n *lan) awaitLeases(what string, ok func(map[netip.Addr]time.Time) bool) {
	n.Helper()
	waittest.For(n, what, func() error {
		if held := n.server.Leases(); !ok(held) {
			return fmt.Errorf("it holds %v", held)
		}
		return nil
	})
}

// expecting returns a client that gives up early only if the test expects no reply.
func expecting(result error) *Client {
	if errors.Is(result, ErrSilent) {
		return shortTimeoutClient()
	}
	return retryingClient()
}

// afterRestart returns a lease as read from a record.
func afterRestart(t *testing.T, l Lease) (out Lease) {
	t.Helper()
	b, err := json.Marshal(l)
	if err == nil {
		err = json.Unmarshal(b, &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(l, out, byValue); diff != "" {
		t.Errorf("from disk (-want +got):\n%s", diff)
	}
	return out
}

func TestAcquireDecodesEveryOption(t *testing.T) {
	onEach(t, config4, func(n *lan) {
		offer, err := retryingClient().Offer(n.Context(), "lan0", identity(1), false)
		if err != nil {
			n.Fatal(err)
		}
		if held := n.server.Leases(); len(held) > 0 && n.kind != dhcptest.Udhcpd { // udhcpd briefly lists an offered address as leased
			n.Errorf("an offer took %v", held)
		}
		l := n.acquire(identity(1), netip.Addr{})
		want := Lease{
			Address: netip.PrefixFrom(l.Address.Addr(), lan4.Bits()),
			Server:  addr("10.77.0.1"),
			Router:  addr("10.77.0.1"),
			MTU:     config4.MTU,
			Routes:  []Route{{To: prefix("10.80.0.0/12"), Via: addr("10.77.0.2")}},
			DNS:     config4.DNS,
			Domain:  config4.Domain,
			Granted: l.Granted,
			Renew:   config4.Lease / 2,
			Rebind:  config4.Lease / 8 * 7,
			Valid:   config4.Lease,
		}
		if diff := cmp.Diff(want, l, byValue); diff != "" {
			n.Errorf("lease (-want +got):\n%s", diff)
		}
		want.Address, want.Granted = offer.Address, offer.Granted // a server may offer a different address each time
		if diff := cmp.Diff(want, offer, byValue); diff != "" || !lan4.Contains(offer.Address.Addr()) {
			n.Errorf("offer (-want +got):\n%s", diff)
		}
	})
}

// A server without classless routes sends the router in its own option.
func TestRouterOptionIsUsedWithoutClasslessRoutes(t *testing.T) {
	cfg := config4
	cfg.Routes = nil
	onEach(t, cfg, func(n *lan) {
		if l := n.acquire(identity(1), netip.Addr{}); l.Router != cfg.Router || l.Routes != nil {
			n.Errorf("router %s, routes %v; want %s alone", l.Router, l.Routes, cfg.Router)
		}
	})
}

func TestSameIdentityGetsSameAddress(t *testing.T) {
	t.Parallel()
	for name, cfg := range families {
		t.Run(name, func(t *testing.T) {
			onEach(t, cfg, func(n *lan) {
				l := n.acquire(identity(1), netip.Addr{})
				other := n.acquire(identity(2), netip.Addr{})
				if other.Address == l.Address {
					n.Errorf("two stations have %s", l.Address)
				}
				moved := identity(1) // a recreated container has a new MAC address but the same identity (RFC 4361)
				moved.MAC[5] = 99
				for _, s := range []Identity{identity(1), moved} {
					if n.kind == dhcptest.Udhcpd && s.MAC == moved.MAC {
						continue // udhcpd knows only MAC addresses, so it treats the recreated container as another client
					}
					if again := n.acquire(s, netip.Addr{}); again.Address != l.Address {
						n.Errorf("the same station has %s, and then %s", l.Address, again.Address)
					}
				}
			})
		})
	}
}

func TestAcquireGetsRequestedAddressOrIsRefused(t *testing.T) {
	t.Parallel()
	for name, cfg := range families {
		t.Run(name, func(t *testing.T) {
			onEach(t, cfg, func(n *lan) {
				want := cfg.First.Next().Next().Next()
				if l := n.acquire(identity(1), want); l.Address.Addr() != want {
					n.Errorf("asked for %s, got %s", want, l.Address)
				}
				_, err := retryingClient().Acquire(bounded(n), "lan0", identity(2), want, n.within)
				if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), want.String()+" on lan0 is refused") ||
					!strings.Contains(err.Error(), " instead") {
					n.Errorf("somebody else's address: %v", err)
				}
			})
		})
	}
}

// Each renewal moves the end of the lease at the server. All servers run concurrently, because the test mostly waits.
// The default test tier renews three times, the full tier ten times.
func TestRepeatedExtendMovesLeaseEndAtServer(t *testing.T) {
	t.Parallel()
	type held struct {
		*lan
		host  *netnstest.NS
		name  string
		lease Lease
		first time.Time // the original end of the lease
	}
	var all []*held
	for name, cfg := range families {
		for _, kind := range kinds(t, cfg) {
			host, router := newLAN(t)
			n := &lan{t, kind, dhcptest.Start(t, kind, router, cfg), cfg.Subnet}
			all = append(all, &held{lan: n, host: host, name: string(kind) + " " + name})
		}
	}
	times := tiertest.Size(t, 10, 3)
	for round := range times + 1 {
		if round > 0 {
			time.Sleep(time.Second) // servers count whole seconds
		}
		for _, h := range all {
			h.host.Do(func() {
				if round == 0 {
					h.lease = h.acquire(identity(1), netip.Addr{})
					h.first = h.lease.Granted.Add(h.lease.Valid)
					return
				}
				h.lease = h.extend(identity(1), afterRestart(t, h.lease))
				h.wantLeased(h.lease)
			})
		}
	}
	for _, h := range all {
		least := time.Duration(times-2) * time.Second // servers round lease times down to whole seconds
		h.awaitLeases(fmt.Sprintf("%s moves the end by %s from %s", h.name, least, h.first), func(held map[netip.Addr]time.Time) bool {
			return held[h.lease.Address.Addr()].Sub(h.first) >= least
		})
	}
}

func TestExtendAfterT2RebindsToAnyServer(t *testing.T) {
	t.Parallel()
	for name, cfg := range families {
		t.Run(name, func(t *testing.T) {
			onEach(t, cfg, func(n *lan) {
				l := n.acquire(identity(1), netip.Addr{})
				l.Granted = l.Granted.Add(-l.Rebind)
				if l.ServerDUID != nil { // pretend that another server, now gone, granted the lease
					l.ServerDUID = []byte{0, 5, 1}
				} else {
					l.Server = addr("10.77.0.250")
				}
				n.wantLeased(n.extend(identity(1), l))
			})
		})
	}
}

// A restarted server reads its leases from disk.
func TestExtendSucceedsAfterServerRestart(t *testing.T) {
	t.Parallel()
	for name, cfg := range families {
		t.Run(name, func(t *testing.T) {
			onEach(t, cfg, func(n *lan) {
				l := n.acquire(identity(1), netip.Addr{})
				n.server.Stop()
				if _, err := shortTimeoutClient().Extend(n.Context(), "lan0", identity(1), l); !errors.Is(err, ErrSilent) {
					n.Errorf("extend without a server: %v; want that no one answered", err)
				}
				n.server.Resume()
				n.wantLeased(n.extend(identity(1), l))
			})
		})
	}
}

func TestReleaseFreesTheAddress(t *testing.T) {
	t.Parallel()
	for name, cfg := range families {
		t.Run(name, func(t *testing.T) {
			onEach(t, cfg, func(n *lan) {
				l := n.acquire(identity(1), netip.Addr{})
				if err := retryingClient().Release(n.Context(), "lan0", identity(1), l); err != nil {
					n.Fatal(err)
				}
				n.wantFree(l.Address.Addr())
				if n.kind == dhcptest.Udhcpd || n.kind == dhcptest.Kea {
					time.Sleep(offerOver) // they free the address only in the next second
				}
				if again := n.acquire(identity(2), l.Address.Addr()); again.Address != l.Address {
					n.Errorf("after its release %s is not to be had: %s", l.Address, again.Address)
				}
			})
		})
	}
}

func TestDeclinedAddressIsNotOfferedAgain(t *testing.T) {
	t.Parallel()
	for name, cfg := range families {
		t.Run(name, func(t *testing.T) {
			onEach(t, cfg, func(n *lan) {
				l := n.acquire(identity(1), netip.Addr{})
				if err := retryingClient().Decline(n.Context(), "lan0", identity(1), l); err != nil {
					n.Fatal(err)
				}
				n.wantFree(l.Address.Addr())
				if again := n.acquire(identity(1), netip.Addr{}); again.Address == l.Address {
					n.Errorf("%s was declined and granted again", l.Address)
				}
			})
		})
	}
}

// Servers differ in how they treat an unknown lease: they do not reply, refuse it, or grant it if the address is free.
// They must not grant an address of another subnet.
func TestExtendOfUnknownLeaseReportsServersVerdict(t *testing.T) {
	t.Parallel()
	here := Lease{
		Address: netip.PrefixFrom(addr("10.77.0.222"), 24), Server: addr("10.77.0.1"), Granted: time.Now(),
		Renew: time.Hour, Rebind: time.Hour, Valid: time.Hour,
	}
	elsewhere := here
	elsewhere.Address = prefix("10.66.0.5/24")
	for _, tc := range []struct {
		name  string
		lease Lease
		only  bool // the server is authoritative, that is, configured as the LAN's only server
		want  map[dhcptest.Kind]error
	}{
		{"unknown", here, false, map[dhcptest.Kind]error{
			dhcptest.Dnsmasq: ErrSilent, dhcptest.ISC: nil, dhcptest.Kea: ErrSilent, dhcptest.Udhcpd: ErrRefused,
		}},
		{"unknown to the only server", here, true, map[dhcptest.Kind]error{
			dhcptest.Dnsmasq: nil, dhcptest.ISC: nil, dhcptest.Kea: ErrRefused, dhcptest.Udhcpd: ErrRefused,
		}},
		{"elsewhere", elsewhere, false, map[dhcptest.Kind]error{
			dhcptest.Dnsmasq: ErrSilent, dhcptest.ISC: ErrSilent, dhcptest.Kea: ErrSilent, dhcptest.Udhcpd: ErrRefused,
		}},
		{"elsewhere to the only server", elsewhere, true, map[dhcptest.Kind]error{
			dhcptest.Dnsmasq: ErrRefused, dhcptest.ISC: ErrRefused, dhcptest.Kea: ErrRefused, dhcptest.Udhcpd: ErrRefused,
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := config4
			cfg.Authoritative = tc.only
			onEach(t, cfg, func(n *lan) {
				_, err := expecting(tc.want[n.kind]).Extend(n.Context(), "lan0", identity(1), tc.lease)
				if !errors.Is(err, tc.want[n.kind]) {
					n.Errorf("extend: %v; want %v", err, tc.want[n.kind])
				}
			})
		})
	}
}

// The host name reaches the server, and a client gets the address reserved for its name, client ID or MAC address.
func TestClientGetsAddressReservedOnServer(t *testing.T) {
	t.Parallel()
	one := identity(1)
	one.Name = "Web_1"
	by := map[string]dhcptest.Reservation{
		"MAC":       {MAC: "02:77:00:00:00:01"},
		"client ID": {ClientID: (&v4{identity: one}).clientID()},
		"name":      {Name: "web-1"},
	}
	for name, r := range by {
		r.Address = addr("10.77.0.55")
		cfg := config4
		cfg.Reservations = []dhcptest.Reservation{r}
		var some []dhcptest.Kind
		switch {
		case r.Name != "":
			some = []dhcptest.Kind{dhcptest.Dnsmasq}
		case r.ClientID != nil:
			some = []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea}
		}
		t.Run(name, func(t *testing.T) {
			onEach(t, cfg, func(n *lan) {
				l, err := retryingClient().Acquire(n.Context(), "lan0", one, netip.Addr{}, lan4) // dhcpd does not list a reserved address as leased
				if err != nil || l.Address.Addr() != r.Address {
					n.Errorf("got %s, %v; reserved is %s", l.Address, err, r.Address)
				}
			}, some...)
		})
	}
}

// dnsmasq and ISC dhcpd ping an address before they offer it.
func TestAcquireOutlastsServersPingCheck(t *testing.T) {
	cfg := config4
	cfg.Ping = true
	onEach(t, cfg, func(n *lan) {
		l, err := retransmitting(waits[0]).Acquire(n.Context(), "lan0", identity(1), netip.Addr{}, lan4)
		if err != nil {
			n.Fatal(err)
		}
		n.wantLeased(l)
	}, dhcptest.Dnsmasq, dhcptest.ISC)
}

// If no address is left, servers say so over IPv6, but do not reply over IPv4.
func TestAcquireFailsWhenServerHasNoAddressLeft(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"IPv4": ErrSilent, "IPv6": ErrRefused} {
		t.Run(name, func(t *testing.T) {
			cfg := families[name]
			cfg.Last = cfg.First
			onEach(t, cfg, func(n *lan) {
				n.acquire(identity(1), netip.Addr{})
				_, err := expecting(want).Acquire(n.Context(), "lan0", identity(2), netip.Addr{}, n.within)
				if !errors.Is(err, want) {
					n.Errorf("got %v; want %v", err, want)
				}
			})
		})
	}
}

// The test starts as many clients as an engine starts containers at once; fewer if the server pings each address first.
func TestConcurrentClientsGetDistinctLeases(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		clients int
		ping    bool
	}{
		{"hundred", 100, false},
		{"slow server", 4, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if tc.ping {
				tiertest.OnlyAll(t, "dnsmasq pings for 3 s for each client")
			}
			cfg := config4
			cfg.Ping = tc.ping
			manyAtOnce(t, cfg, tc.clients)
		})
	}
}

func manyAtOnce(t *testing.T, cfg dhcptest.Config, clients int) {
	t.Helper()
	host, router := newLAN(t)
	n := &lan{t, dhcptest.Dnsmasq, dhcptest.Start(t, dhcptest.Dnsmasq, router, cfg), lan4}
	c := retransmitting(waits[0])
	leases, errs := make([]Lease, clients), make([]error, clients)
	start := time.Now()
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			host.Do(func() {
				leases[i], errs[i] = c.Acquire(t.Context(), "lan0", identity(i+1), netip.Addr{}, lan4)
			})
		})
	}
	wg.Wait()
	t.Logf("%d leases in %s", clients, time.Since(start))
	have := map[netip.Addr]bool{}
	for i, l := range leases {
		if errs[i] != nil {
			t.Fatal(errs[i])
		}
		have[l.Address.Addr()] = true
	}
	if len(have) != clients {
		t.Errorf("%d stations have %d addresses", clients, len(have))
	}
	n.awaitLeases("all are leased", func(held map[netip.Addr]time.Time) bool { return len(held) == clients })
}
