//go:build e2e

package harness

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the addresses on the LAN. They are in documentation ranges, so that neither driver's automatic pools can
// overlap them.
const (
	Host4, Host6     = "198.51.100.1", "2001:db8:1::1"
	Second4, Second6 = "198.51.100.2", "2001:db8:1::2"
	Client4, Client6 = "198.51.100.100", "2001:db8:1::100"
)

// NameServer is in every machine's /etc/resolv.conf. A DNS server listens there only if a test starts one.
const NameServer = "10.255.0.53"

// LAN is a switch with a client and other machines.
type LAN struct {
	Wire, Client *Machine
	Card         string // the name of the network card in each machine
}

// NewLAN creates a switch and a client with the addresses that most tests use.
func NewLAN(tb testing.TB) *LAN {
	tb.Helper()
	l := NewLANOf(tb, "lan0", Client4+"/24", Client6+"/64")
	// The client has a route to all container networks through the host.
	l.Client.Net(tb, "ip", "route", "add", "10.0.0.0/8", "via", Host4)
	l.Client.Net(tb, "ip", "-6", "route", "add", "fd00::/8", "via", Host6)
	return l
}

// NewLANOf creates the switch and the client. The switch has its own namespace, because an engine
// beside it would filter the bridge's frames.
func NewLANOf(tb testing.TB, card string, client ...string) *LAN {
	tb.Helper()
	l := &LAN{Wire: NewMachine(tb, "wire", ""), Client: NewMachine(tb, "client", ""), Card: card}
	l.Wire.Net(tb, "ip", "link", "add", "sw0", "type", "bridge")
	l.Wire.Net(tb, "ip", "link", "set", "sw0", "up")
	l.Plug(tb, l.Client, client...)
	return l
}

// Plug connects a machine to the switch and gives it addresses. Its card keeps its MAC address
// after a reboot, like a real one. Otherwise, neighbors would continue to send to the old one.
func (l *LAN) Plug(tb testing.TB, m *Machine, addrs ...string) {
	tb.Helper()
	port := "p-" + m.Name
	mac := CardMAC(netip.MustParsePrefix(addrs[0]).Addr().String())
	l.Wire.Net(tb, "ip", "link", "add", port, "type", "veth", "peer", "name", l.Card, "address", mac, "netns", m.PID())
	l.Wire.Net(tb, "ip", "link", "set", port, "master", "sw0", "up")
	for i, a := range addrs {
		args := []string{"ip", "addr", "add", a, "dev", l.Card, "nodad"}
		if i > 1 {
			// The machine answers at further addresses, but does not prefer them as
			// source.
			args = append(args, "preferred_lft", "0")
		}
		m.Net(tb, args...)
	}
	// If no device replies to ARP or neighbor discovery, the kernel gives up after three seconds and fails all waiting
	// connections. With more attempts, each connection reaches its own timeout.
	m.Net(tb, "sysctl", "-qw", "net.ipv4.neigh."+l.Card+".mcast_solicit=20")
	m.Net(tb, "ip", "link", "set", l.Card, "up")
	// A work queue of the kernel tells the switch of the carrier. Until then, the port drops all frames.
	waittest.For(tb, "the switch forwards to "+m.Name, func() error {
		out, err := Output(l.Wire.InNet("ip", "-d", "link", "show", "dev", port))
		if err == nil && !strings.Contains(out, "state forwarding") {
			err = errors.New(out)
		}
		return err
	})
}

// KeepNeighbors keeps the machine's kernel from probing a neighbor whose MAC address it knows, until the test ends.
// Otherwise the kernel would correct a stale entry after some seconds, even without a gratuitous ARP.
func (m *Machine) KeepNeighbors(tb testing.TB) {
	tb.Helper()
	m.Net(tb, "sh", "-ec", NeighborDelay, "3600")
	tb.Cleanup(func() { m.Net(tb, "sh", "-ec", NeighborDelay, "5") })
}

// NeighborDelay is a script that sets how long all interfaces use a stale neighbor entry. $0 is the time in seconds.
const NeighborDelay = `for f in /proc/sys/net/ipv[46]/neigh/*/delay_first_probe_time; do echo $0 >$f; done`

// Station adds a LAN device: a machine with addresses and no engine.
func (l *LAN) Station(tb testing.TB, name string, addrs ...string) *Machine {
	tb.Helper()
	m := NewMachine(tb, name, "")
	l.Plug(tb, m, addrs...)
	return m
}

// CardMAC returns the MAC address of the card of the machine with this address.
func CardMAC(addr string) string {
	ip := netip.MustParseAddr(addr).As4()
	return fmt.Sprintf("02:00:%02x:%02x:%02x:%02x", ip[0], ip[1], ip[2], ip[3])
}
