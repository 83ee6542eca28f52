//go:build e2e

package guarantees

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	leaseTime = 12 * time.Hour
	// otherRouterAddress is where the router is after it has moved.
	otherRouterAddress = "198.51.100.99"
	// foreignMAC begins the MAC addresses of all devices that are no containers.
	foreignMAC = "02:00:c6:33:64:"
	// hostLease never expires. A lease file without it is being written.
	hostLease = "0 " + foreignMAC + "01 " + harness.Host4 + " * *"
)

func lanAddress(last int) netip.Addr { return netip.AddrFrom4([4]byte{198, 51, 100, byte(last)}) }

func lanAddresses(first, last int) []netip.Addr {
	var list []netip.Addr
	for i := first; i <= last; i++ {
		list = append(list, lanAddress(i))
	}
	return list
}

var (
	routerRange        = lanAddresses(160, 171)
	routerReservations = lanAddresses(180, 182) // one for each container name
)

// lease is a line of dnsmasq's lease file. For DHCPv6, mac is the IAID.
type lease struct {
	expires                 time.Time
	mac, hostname, clientID string
}

func (l lease) isForeign() bool { return strings.HasPrefix(l.mac, foreignMAC) }

func foreignLease(mac string) lease {
	return lease{expires: time.Now().Add(leaseTime), mac: mac, hostname: "*", clientID: "*"}
}

// leaseTable is the router's list of clients.
type leaseTable map[netip.Addr]lease

// router is the DHCP server of the LAN. The model says how it is configured.
type router struct {
	t        *testing.T
	machine  *harness.Machine
	dnsmasq  *harness.Dnsmasq
	args     []string // what all configurations have
	running  bool
	reserved map[string]netip.Addr // by MAC address
	proxy    *arpResponder         // nil unless it answers ARP for its clients
}

func startDHCP(t *testing.T, lan *harness.LAN) *router {
	t.Helper()
	dnsmasq := lan.DHCP(t, firstCard, harness.Client4, routerRange[0].String(), routerRange[len(routerRange)-1].String())
	r := &router{t: t, machine: lan.Client, dnsmasq: dnsmasq, reserved: map[string]netip.Addr{}}
	r.args = slices.DeleteFunc(dnsmasq.Args, func(arg string) bool {
		return arg == "--dhcp-authoritative" || strings.HasPrefix(arg, "--dhcp-option=3,")
	})
	// By default, dnsmasq hashes the MAC address, which differs in each run of a history.
	r.args = append(r.args, "--dhcp-sequential-ip")
	dnsmasq.Stop()
	r.write(nil)
	r.start(newModel())
	return r
}

func (r *router) start(m *model) {
	args := slices.Clone(r.args)
	if m.routerKind != notAuthoritative {
		args = append(args, "--dhcp-authoritative")
	}
	if m.routerKind == byMAC {
		args = append(args, "--dhcp-ignore-clid")
	}
	if m.routerKind == answersARP {
		r.proxy = startARPResponder(r.t, r.machine, 0, r.clientAt)
	}
	for mac, ip := range r.reserved {
		args = append(args, "--dhcp-host="+mac+","+ip.String())
	}
	switch prefix := m.prefix().Addr().String(); {
	case !m.hasIPv6:
	case m.routerKind == slaacOnly:
		args = append(args, "--dhcp-range="+prefix+",ra-only")
	default:
		args = append(args, "--dhcp-range="+prefix+"1000,"+prefix+"10ff,slaac,64,12h", "--dhcp-duid=32473,01:02:03:04")
	}
	r.dnsmasq.Args = args
	r.dnsmasq.Start(r.t)
	r.running = true
}

func (r *router) stop() {
	if r.proxy != nil {
		r.proxy.close()
		r.proxy = nil
	}
	if r.running {
		r.dnsmasq.Shutdown()
		r.running = false
	}
}

// edit changes the leases, and applies the model's configuration. dnsmasq reads both only when it starts.
func (r *router) edit(m *model, change func(leaseTable)) {
	wasRunning := r.running
	r.stop()
	table := r.leases()
	change(table)
	r.write(table)
	if wasRunning {
		r.start(m)
	}
}

func (r *router) reconfigure(m *model) { r.edit(m, func(leaseTable) {}) }

// age lets time pass for the leases. Other devices renew theirs.
func (r *router) age(m *model, d time.Duration) {
	r.edit(m, func(table leaseTable) {
		for ip, l := range table {
			if l.isForeign() {
				continue
			}
			l.expires = l.expires.Add(-d)
			table[ip] = l
			if l.expires.Before(time.Now()) {
				delete(table, ip)
			}
		}
	})
}

// clientAt returns the MAC address that has leased an address, or "".
func (r *router) clientAt(ip netip.Addr) string {
	table, _ := r.read() // While the file is being written, one request gets no reply.
	return table[ip].mac
}

func (r *router) leases() (table leaseTable) {
	waittest.For(r.t, "read the router's leases", func() (err error) {
		table, err = r.read()
		return err
	})
	return table
}

func (r *router) read() (leaseTable, error) {
	text, err := os.ReadFile(r.dnsmasq.File("leases"))
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(text, []byte(hostLease)) || !bytes.HasSuffix(text, []byte("\n")) {
		return nil, fmt.Errorf("the file is incomplete: %q", text)
	}
	table := leaseTable{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "duid ") || strings.HasPrefix(line, hostLease) {
			continue
		}
		var l lease
		var expires int64
		var word string
		_, scanErr := fmt.Sscan(line, &expires, &l.mac, &word, &l.hostname, &l.clientID)
		ip, err := netip.ParseAddr(word)
		if scanErr != nil || err != nil {
			return nil, fmt.Errorf("not a lease: %q", line)
		}
		l.expires = time.Unix(expires, 0)
		table[ip] = l
	}
	return table, nil
}

func (r *router) write(table leaseTable) {
	text := hostLease + "\n"
	for ip, l := range table {
		text += fmt.Sprintln(l.expires.Unix(), l.mac, ip, l.hostname, l.clientID)
	}
	if err := os.WriteFile(r.dnsmasq.File("leases"), []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// count returns how many messages of a type about an address the router has logged.
func (r *router) count(messageType string, ip netip.Addr) int {
	return countMessages(r.dnsmasq.Log(r.t), messageType, ip)
}

func countMessages(log, messageType string, ip netip.Addr) int {
	return strings.Count(log, fmt.Sprintf("%s(%s) %s ", messageType, firstCard, ip))
}

// setAddresses gives the router the addresses of the model.
func (r *router) setAddresses(m *model) {
	script := "ip addr flush dev eth0 scope global; ip addr add " + m.routerAddress + "/24 dev eth0\n" +
		"ip route replace default via " + harness.Host4 + "\n"
	if m.hasIPv6 {
		script += "ip addr add " + m.prefix().Addr().String() + "100/64 dev eth0 nodad; ip addr add " + routerULA + "/64 dev eth0 nodad"
	}
	r.machine.Net(r.t, "sh", "-ec", script)
	waittest.Until(r.t, "the router can use its link-local address", func() bool {
		return !m.hasIPv6 || r.machine.Net(r.t, "ip", "-6", "addr", "show", "tentative") == ""
	})
}
