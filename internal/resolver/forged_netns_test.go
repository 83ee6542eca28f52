package resolver

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Queries from a LAN device with a container's source address are ignored. Otherwise, they could use up the container's
// rate limit.
func TestQueriesWithSpoofedSourceAreIgnored(t *testing.T) {
	host, lanDevice, container := netnstest.Enter(t), netnstest.New(t), netnstest.New(t)
	host.Exec("sh", "-ec", `
		ip link set lo up; echo 0 > /proc/sys/net/ipv4/conf/all/rp_filter; echo 0 > /proc/sys/net/ipv4/conf/default/rp_filter
		ip link add wfb0 type bridge; ip addr add 10.44.0.1/16 dev wfb0; ip addr add fd44::1/64 dev wfb0 nodad; ip link set wfb0 up
		ip link add h0 type veth peer name inside; ip link set h0 master wfb0; ip link set h0 up
		ip link add up0 type veth peer name outside; ip addr add 192.0.2.1/24 dev up0; ip addr add 2001:db8::1/64 dev up0 nodad; ip link set up0 up`)
	container.Take("inside", "eth0", netip.MustParsePrefix("10.44.0.2/16"), netip.MustParsePrefix("fd44::2/64"))
	lanDevice.Take("outside", "eth0", netip.MustParsePrefix("192.0.2.2/24"), netip.MustParsePrefix("2001:db8::2/64"))
	lanDevice.Exec("sh", "-ec", `ip addr add 10.44.0.2/32 dev lo; ip addr add fd44::2/128 dev lo nodad
		ip route add 10.44.0.1 via 192.0.2.1; ip route add fd44::1 via 2001:db8::1`)
	// Fill the neighbor cache with pings: a packet from an address of lo solicits no neighbor while the link-local
	// address is tentative.
	for _, gateway := range []string{"192.0.2.1", "2001:db8::1"} {
		waittest.For(t, "a ping to "+gateway, func() error {
			_, err := lanDevice.Output("busybox", "ping", "-c1", "-W1", gateway)
			return err
		})
	}
	for _, x := range [][2]string{{"10.44.0.1", "10.44.0.2"}, {"fd44::1", "fd44::2"}} {
		for _, link := range []string{"", "wfb0"} {
			var heard atomic.Int32 // the number of forged queries that the server handled
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go host.Do(func() {
				ended <- Run(ctx, Config{
					At: netip.AddrPortFrom(netip.MustParseAddr(x[0]), Port), Link: link, Permits: func(netip.Addr) bool { return true },
					Find: func(name string, _ netip.Addr) ([]netip.Addr, bool) {
						if name == "forged" {
							heard.Add(1)
						}
						return []netip.Addr{web4}, true
					},
				})
			})
			// query reports whether a response comes within 100 ms.
			query := func(ns *netnstest.NS, name string) (ok bool) {
				ns.Do(func() {
					c, err := net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(x[1])}, &net.UDPAddr{IP: net.ParseIP(x[0]), Port: Port})
					if err != nil {
						t.Fatal(err)
					}
					defer func() { _ = c.Close() }()
					q, err := new(dns.Msg).SetQuestion(name, dns.TypeA).Pack()
					if err != nil {
						t.Fatal(err)
					}
					_, _ = c.Write(q)
					_ = c.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
					_, err = c.Read(make([]byte, 512))
					ok = err == nil
				})
				return ok
			}
			waittest.Until(t, "an answer to the container from "+x[0], func() bool { return query(container, "web.") })
			if link == "" {
				waittest.Until(t, "a forged question at "+x[0]+" without the check of the link", func() bool {
					query(lanDevice, "forged.")
					return heard.Load() > 0
				})
			} else {
				for range 5 {
					query(lanDevice, "forged.")
				}
				if got := heard.Load(); got > 0 {
					t.Errorf("%d forged questions are heard at %s", got, x[0])
				}
			}
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	}
}
