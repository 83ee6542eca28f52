package dhcp

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func prefix(s string) netip.Prefix { return netip.MustParsePrefix(s) }

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

// These are the subnets of the test LANs; the settings of their servers follow. No lease expires during a test.
var (
	lan4 = prefix("10.77.0.0/24")
	lan6 = prefix("fd77::/64")
)

var config4 = dhcptest.Config{
	Link:   "eth0",
	Subnet: lan4,
	First:  addr("10.77.0.100"),
	Last:   addr("10.77.0.250"),
	Lease:  time.Hour,
	DNS:    []netip.Addr{addr("10.77.0.1"), addr("9.9.9.9")},
	Domain: "lan.example",
	MTU:    1400,
	Routes: []dhcptest.Route{
		{To: prefix("0.0.0.0/0"), Via: addr("10.77.0.1")},
		{To: prefix("10.80.0.0/12"), Via: addr("10.77.0.2")},
	},
	Router: addr("10.77.0.9"),
}

var config6 = dhcptest.Config{
	Link:   "eth0",
	Subnet: lan6,
	First:  addr("fd77::1000"),
	Last:   addr("fd77::1fff"),
	Lease:  time.Hour,
	DNS:    []netip.Addr{addr("fd77::1")},
	Domain: "lan.example",
}

var families = map[string]dhcptest.Config{"IPv4": config4, "IPv6": config6}

// newLAN returns a host with a network card lan0, in whose namespace the test then runs, and a
// router at the other end of the cable with an address of each family.
func newLAN(tb testing.TB) (host, router *netnstest.NS) {
	tb.Helper()
	host = netnstest.Enter(tb)
	withoutDAD(tb)
	router = newRouter(tb)
	host.Exec("ip", "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
	host.Exec("ip", "link", "set", "lan0", "up")
	router.Take("lan1", "eth0", prefix("10.77.0.1/24"), prefix("fd77::1/64"))
	awaitCarrier(tb, "lan0")
	router.Do(func() { awaitCarrier(tb, "eth0") })
	return host, router
}

func newRouter(tb testing.TB) *netnstest.NS {
	tb.Helper()
	router := netnstest.New(tb)
	router.Do(func() { withoutDAD(tb) })
	return router
}

// withoutDAD makes the namespace's link-local addresses usable at once.
func withoutDAD(tb testing.TB) {
	tb.Helper()
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/default/accept_dad", []byte("0"), 0); err != nil {
		tb.Fatal(err)
	}
}

// awaitCarrier waits until the link of this namespace is usable for both protocols.
func awaitCarrier(tb testing.TB, link string) {
	tb.Helper()
	waittest.For(tb, "a usable link "+link, func() error {
		c, err := dial(link, identity(1), true)
		if err == nil {
			c.close()
		}
		return err
	})
}

// awaitNoCarrier waits until a work queue of the kernel has reported that a link of this namespace has no carrier.
func awaitNoCarrier(tb testing.TB, link string) {
	tb.Helper()
	waittest.Until(tb, link+" loses its carrier", func() bool {
		_, up := new(Client).Carrier(tb.Context(), link)
		return !up
	})
}

// identity returns the identity of one of many DHCP clients on the test's host.
func identity(n int) Identity {
	return Identity{
		MAC:  [6]byte{2, 0x77, 0, 0, byte(n >> 8), byte(n)},
		IAID: uint32(n),
		DUID: DUID([16]byte{15: 7}),
	}
}

// shortTimeoutClient returns a client that gives up after 0.7 s. Tests use it when they expect no reply.
func shortTimeoutClient() *Client {
	return &Client{waits: []time.Duration{200 * time.Millisecond, 200 * time.Millisecond, 300 * time.Millisecond}}
}

// retryingClient returns a client that retransmits every 200 ms, and does not give up on a busy machine. Tests use it
// when they need a reply.
func retryingClient() *Client { return retransmitting(200 * time.Millisecond) }

// retransmitting returns a client that retransmits at an interval, until waittest.Timeout.
func retransmitting(interval time.Duration) *Client {
	return &Client{waits: slices.Repeat([]time.Duration{interval}, int(waittest.Timeout/interval))}
}

// noRetryClient returns a client that neither retransmits nor gives up during a test. Tests use it with [bounded] when
// they count messages, or to show that a call does not wait for a timeout.
func noRetryClient() *Client {
	return &Client{waits: []time.Duration{time.Hour, time.Hour}}
}

// bounded returns a context that ends after waittest.Timeout, and then fails the test.
func bounded(tb testing.TB) context.Context {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), waittest.Timeout)
	tb.Cleanup(func() {
		cancel()
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			tb.Error("a call has waited for its timeout")
		}
	})
	return ctx
}
