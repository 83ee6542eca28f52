package kernel

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/netnstest"
)

// TestLANMulticast: a LAN container and a program on the host receive each other's multicast if the
// program joins the group on the host sub-interface, as mDNS responders do on every interface. A
// program that joins only on the network card receives only the LAN's.
func TestLANMulticast(t *testing.T) {
	k, host, station := lanWorld(t)
	ensure(t, k, lanNetwork())
	box := netnstest.New(t)
	box.Take("wfa", "eth0", prefix("192.0.2.5/24"), prefix("2001:db8:1::5/64"))
	box.Exec("sh", "-ec", "ip route add 169.254.7.7 dev eth0; ip route add 224.0.0.0/4 dev eth0")
	station.Exec("ip", "route", "add", "224.0.0.0/4", "dev", "eth0")
	for _, group := range []net.UDPAddr{{IP: net.IPv4(224, 0, 0, 251), Port: 5353}, {IP: net.ParseIP("ff02::fb"), Port: 5353}} {
		join := func(ns *netnstest.NS, link string) (c *net.UDPConn) {
			t.Helper()
			ns.Do(func() {
				ifi, err := net.InterfaceByName(link)
				if err != nil {
					t.Fatal(err)
				}
				if c, err = net.ListenMulticastUDP("udp", ifi, &group); err != nil {
					t.Fatal(err)
				}
			})
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		say := func(ns *netnstest.NS, link, word string) {
			t.Helper()
			ns.Do(func() {
				to := group
				if to.IP.To4() == nil {
					// Use the index: the net package caches interface names from other tests' namespaces.
					to.Zone, _, _ = strings.Cut(ns.Exec("ip", "-o", "link", "show", link), ":")
				}
				c, err := net.DialUDP("udp", nil, &to)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := c.Write([]byte(word)); err != nil {
					t.Fatal(err)
				}
				_ = c.Close()
			})
		}
		// The kernel adds a group to a macvlan link's filter in a work queue, after the join has returned. So the
		// sender repeats its datagram, as mDNS does.
		hears := func(c *net.UDPConn, from *netnstest.NS, link, word string) bool {
			t.Helper()
			b := make([]byte, 100)
			for range 50 {
				say(from, link, word)
				_ = c.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
				for n, _, err := c.ReadFrom(b); err == nil; n, _, err = c.ReadFrom(b) {
					if string(b[:n]) == word {
						return true
					}
				}
			}
			return false
		}
		own, inside := join(host, "wfsnet"), join(box, "eth0")
		if !hears(own, box, "eth0", "container") {
			t.Errorf("%s: the host does not hear the container", group.IP)
		}
		host.Exec("ip", "route", "replace", "224.0.0.0/4", "dev", "wfsnet")
		if !hears(inside, host, "wfsnet", "host") {
			t.Errorf("%s: the container does not hear the host", group.IP)
		}
	}
}
