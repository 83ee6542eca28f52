package netdev

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// served is a bridge whose containers are the tasks of a service.
type served struct {
	t     testing.TB
	host  *netnstest.NS
	s     *Services
	ns    []*netnstest.NS
	ports []datapath.ServicePort
}

const virtual = "10.4.0.200"

func newServed(tb testing.TB, n int) *served {
	tb.Helper()
	x := &served{t: tb, host: netnstest.Enter(tb)}
	x.host.Exec("sh", "-ec", "ip link add br0 type bridge mcast_snooping 0; ip link set br0 up")
	for i := 1; i <= n; i++ {
		ns, link, addr := netnstest.New(tb), fmt.Sprintf("p%d", i), netip.AddrFrom4([4]byte{10, 4, 0, byte(i)})
		x.host.Exec("sh", "-ec", fmt.Sprintf("ip link add %s type veth peer name c%d address %s; ip link set %[1]s master br0 up", link, i, macOf(i)))
		ns.Take(fmt.Sprintf("c%d", i), "eth0", netip.PrefixFrom(addr, 16))
		x.ns = append(x.ns, ns)
		x.ports = append(x.ports, datapath.ServicePort{Tunnel: "vx", Link: link, Addr: addr})
		x.listen(ns, i)
	}
	for i, ns := range x.ns {
		awaitUp(tb, x.host, x.ports[i].Link)
		awaitUp(tb, ns, "eth0")
	}
	_, x.s, _, _ = New(logrus.New(), "weft", func() int { return 0 })
	tb.Cleanup(x.s.Close)
	return x
}

// awaitUp waits until a link passes frames: until then, the kernel drops them.
func awaitUp(tb testing.TB, ns *netnstest.NS, link string) {
	tb.Helper()
	waittest.Until(tb, link+" is up", func() bool { return strings.Contains(ns.Exec("ip", "-br", "link", "show", link), " UP ") })
}

func macOf(i int) datapath.MAC { return datapath.MAC{2, 0, 0, 0, 0, byte(i)} }

// listen starts a TCP and UDP server in a container. It replies with the container's number, then echoes.
func (x *served) listen(ns *netnstest.NS, i int) {
	x.t.Helper()
	ns.Do(func() {
		l, err := net.Listen("tcp4", ":80")
		if err != nil {
			x.t.Fatal(err)
		}
		u, err := net.ListenPacket("udp4", ":53")
		if err != nil {
			x.t.Fatal(err)
		}
		x.t.Cleanup(func() { _, _ = l.Close(), u.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() {
					_, _ = fmt.Fprint(c, i)
					_, _ = io.Copy(c, c)
					_ = c.Close()
				}()
			}
		}()
		go func() {
			for b := make([]byte, 1); ; {
				_, from, err := u.ReadFrom(b)
				if err != nil {
					return
				}
				_, _ = u.WriteTo(fmt.Append(nil, i), from)
			}
		}()
	})
}

// dial connects from container i to the service, and returns the connection and the task that replied.
func (x *served) dial(i int, network, port string) (net.Conn, string) {
	x.t.Helper()
	var c net.Conn
	var err error
	x.ns[i].Do(func() { c, err = net.DialTimeout(network, virtual+":"+port, waittest.Timeout) })
	if err != nil {
		return nil, err.Error()
	}
	if network == "udp" {
		_, _ = c.Write([]byte("?"))
	}
	return c, read(c)
}

func read(c net.Conn) string {
	b := make([]byte, 1)
	_ = c.SetReadDeadline(time.Now().Add(waittest.Timeout))
	if _, err := io.ReadFull(c, b); err != nil {
		return err.Error()
	}
	return string(b)
}

// ping sends one ping from container i.
func (x *served) ping(i int) string {
	x.t.Helper()
	var c net.Conn
	var err error
	x.ns[i].Do(func() { c, err = net.Dial("ip4:icmp", virtual) })
	if err != nil {
		return err.Error()
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(waittest.Timeout))
	if _, err := c.Write([]byte{8, 0, 0xf7, 0xfe, 0, 1, 0, 0}); err != nil {
		return err.Error()
	}
	for b := make([]byte, 100); ; {
		n, err := c.Read(b)
		if err != nil {
			return err.Error()
		}
		if n >= 28 && b[20] == 0 || n >= 8 && n < 28 && b[0] == 0 {
			return "pong"
		}
	}
}

// who returns the numbers of the tasks that reply to 40 connections from container i.
func (x *served) who(i int, network, port string) string {
	x.t.Helper()
	got := map[string]bool{}
	for range 40 {
		c, who := x.dial(i, network, port)
		if c != nil {
			_ = c.Close()
		}
		if len(who) != 1 {
			return who // dial has returned an error text instead of a task's number
		}
		got[who] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(got)), ",")
}

// entries returns the entries that map the service to the tasks.
func entries(tasks ...int) (list []datapath.ServiceEntry) {
	vip := netip.MustParseAddr(virtual)
	list = append(list, datapath.ServiceEntry{Tunnel: "vx", Addr: vip, MAC: datapath.ServiceMAC})
	for _, t := range tasks {
		list = append(list, datapath.ServiceEntry{Tunnel: "vx", Addr: netip.AddrFrom4([4]byte{10, 4, 0, byte(t)}), MAC: macOf(t)})
	}
	for i := range datapath.ServiceSlots {
		t := tasks[i%len(tasks)]
		list = append(list, datapath.ServiceEntry{Tunnel: "vx", Addr: vip, Slot: uint32(i), Task: netip.AddrFrom4([4]byte{10, 4, 0, byte(t)})})
	}
	return list
}

func (x *served) ensure(list []datapath.ServiceEntry) {
	x.t.Helper()
	if err := x.s.Ensure(x.t.Context(), x.ports, list, &datapath.Done{}); err != nil {
		x.t.Fatal(err)
	}
	ports, have, supported, err := x.s.Owned(x.t.Context())
	if err != nil || !supported {
		x.t.Fatal(supported, err)
	}
	want, got := datapath.State{ServicePorts: x.ports, ServiceEntries: list}, datapath.State{ServicePorts: ports, ServiceEntries: have}
	if lack := want.Minus(got); !lack.Empty() {
		x.t.Fatalf("missing: %s\nthere is %s", lack, got)
	}
}

// Each container reaches all tasks of a service, including itself, by TCP and UDP. Connections stay with their task
// when other tasks are added and removed.
func TestServiceAddressBalancesOverAllTasks(t *testing.T) {
	x := newServed(t, 3)
	x.ensure(entries(1, 2, 3))
	for i := range x.ns {
		for _, by := range [][2]string{{"tcp", "80"}, {"udp", "53"}} {
			if got := x.who(i, by[0], by[1]); got != "1,2,3" {
				t.Errorf("container %d by %s: %s answer, want 1,2,3", i+1, by[0], got)
			}
		}
	}

	for i := range x.ns {
		if got := x.ping(i); got != "pong" {
			t.Errorf("container %d pings the service: %s", i+1, got)
		}
	}

	var open []net.Conn
	var with []string
	for range 30 {
		c, who := x.dial(0, "tcp", "80")
		open, with = append(open, c), append(with, who)
	}
	now := entries(1, 2)
	old := datapath.State{ServiceEntries: entries(1, 2, 3)}
	if err := x.s.Remove(t.Context(), nil, old.Without(datapath.State{ServiceEntries: now}).ServiceEntries); err != nil {
		t.Fatal(err)
	}
	x.ensure(now)
	if got := x.who(0, "tcp", "80"); got != "1,2" {
		t.Errorf("without the third task, %s answer", got)
	}
	for i, c := range open {
		_, _ = c.Write([]byte("x"))
		if with[i] != "3" {
			if got := read(c); got != "x" {
				t.Errorf("a connection with task %s: %s", with[i], got)
			}
		}
		_ = c.Close()
	}

	established, _ := x.dial(0, "tcp", "80")
	x.host.Exec("nft", "delete", "chain", "netdev", "weft", "p1.to")
	x.ensure(now)
	_, _ = established.Write([]byte("x"))
	if got := read(established); got != "x" {
		t.Errorf("a connection that the repair found: %s", got)
	}
	if got := x.who(0, "tcp", "80"); got != "1,2" {
		t.Errorf("after the repair, %s answer", got)
	}
	if list, err := x.host.Output("nft", "list", "ruleset"); err != nil || !strings.Contains(list, "map @slots_vx") {
		t.Errorf("nft cannot list the rules: %v: %s", err, list)
	}
	if err := x.s.Remove(t.Context(), x.ports, now); err != nil {
		t.Fatal(err)
	}
	x.ensure(nil) // the network now has containers but no services
	for _, p := range x.ports {
		if left := x.host.Exec("nft", "list", "tables", "netdev"); left == "" {
			t.Error("the table went before the last container")
		}
		if err := x.s.Remove(t.Context(), []datapath.ServicePort{p}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if left := x.host.Exec("nft", "list", "tables", "netdev"); left != "" {
		t.Errorf("left behind: %s", left)
	}
}

// A container that opens too many connections blocks only its own new connections.
func TestFullFlowMapBlocksOnlyItsOwnContainer(t *testing.T) {
	tiertest.OnlyAll(t, "opens 32,000 sockets")
	x := newServed(t, 2)
	x.ensure(entries(2))
	// Avoid ARP: while it waits for a reply, the container's kernel would queue only a few of the datagrams.
	x.ns[0].Exec("ip", "neigh", "replace", virtual, "lladdr", datapath.ServiceMAC.String(), "dev", "eth0", "nud", "permanent")
	x.ns[0].Do(func() {
		for port := range maxFlows / 2 {
			c, err := net.DialUDP("udp4", &net.UDPAddr{Port: 1024 + port}, &net.UDPAddr{IP: net.ParseIP(virtual), Port: 53})
			if err != nil {
				t.Fatal(err)
			}
			_, _ = c.Write([]byte("?"))
			_ = c.Close()
		}
	})
	x.ns[0].Do(func() {
		if c, err := net.DialTimeout("tcp", virtual+":80", time.Second); err == nil {
			_ = c.Close()
			t.Error("a new connection, although there is no room for it")
		}
	})
	if _, got := x.dial(1, "tcp", "80"); got != "2" {
		t.Errorf("another container: %s", got)
	}
}

// The test opens connections (11,000 in make nightly) while tasks are added and removed. No connection to a running
// task may break.
func TestServiceConnectionsSurviveScaling(t *testing.T) {
	each := tiertest.Size(t, 50, 10) // connections per container and round
	if os.Getenv("WEFT_NIGHTLY") == "1" {
		each = 200
	}
	x := newServed(t, 5)
	type connection struct {
		net.Conn
		task string
	}
	var open []connection
	have := datapath.State{}
	rounds := [][]int{
		{1, 2}, {1, 2, 3}, {1, 2, 3, 4}, {1, 2, 3, 4, 5}, {2, 3, 4, 5}, {2, 3, 5}, {2, 5}, {2, 4, 5}, {1, 2, 4, 5}, {1, 2}, {1, 2, 3, 4, 5},
	}
	for round, tasks := range rounds {
		want := datapath.State{ServiceEntries: entries(tasks...)}
		if err := x.s.Remove(t.Context(), nil, have.Without(want).ServiceEntries); err != nil {
			t.Fatal(err)
		}
		x.ensure(want.ServiceEntries)
		have = want
		open = slices.DeleteFunc(open, func(c connection) bool {
			if !slices.Contains(tasks, int(c.task[0]-'0')) {
				_ = c.Close()
				return true
			}
			_, _ = c.Write([]byte("x"))
			if got := read(c); got != "x" {
				t.Errorf("round %d: a connection with task %s: %s", round, c.task, got)
				_ = c.Close()
				return true
			}
			return false
		})
		for n := range len(open) / 3 { // stay below the limit of open files
			_ = open[n].Close()
		}
		open = open[len(open)/3:]
		for i := range x.ns {
			for range each {
				c, who := x.dial(i, "tcp", "80")
				if c == nil {
					t.Fatalf("round %d: container %d: %s", round, i+1, who)
				}
				open = append(open, connection{c, who})
			}
		}
	}
	for _, c := range open {
		_ = c.Close()
	}
}

// A client can reuse a source port for a task after it used the port for the service, and the reverse.
func TestSourcePortIsReusableForServiceAndTask(t *testing.T) {
	x := newServed(t, 2)
	x.ensure(entries(2))
	c, got := x.dial(0, "udp", "99")
	_ = c.Close()
	if !strings.Contains(got, "refused") {
		t.Errorf("a port at which no task listens: %s", got)
	}

	for _, to := range []string{virtual, "10.4.0.2", virtual} {
		x.ns[0].Do(func() {
			d := net.Dialer{Timeout: waittest.Timeout, LocalAddr: &net.TCPAddr{Port: 5000}, Control: func(_, _ string, c syscall.RawConn) error {
				return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) })
			}}
			c, err := d.Dial("tcp4", to+":80")
			if err != nil {
				t.Errorf("%s: %v", to, err)
				return
			}
			if got := read(c); got != "2" {
				t.Errorf("%s: %s answers", to, got)
			}
			_ = c.(*net.TCPConn).SetLinger(0) // close with a reset, to avoid TIME_WAIT
			_ = c.Close()
		})
	}
}

func TestEgressRewriteSupportFollowsKernelVersion(t *testing.T) {
	for version, want := range map[string]bool{
		"Linux version 6.18.44 (gcc 12.2.0)": true, "Linux version 6.1.0-49-amd64 (gcc-12 (Debian 12.2.0-14) 12.2.0) #1 SMP Debian 6.1.174-1": true,
		"Linux version 6.1.0-13-amd64 (gcc 12.2.0) #1 SMP Debian 6.1.55-1": false, "Linux version 6.6.10": false, "Linux version 6.6.11": true,
		"Linux version 5.15.0-130-generic": false, "Linux version 6.5.0-45-generic": false, "Linux version 6.8.0-31-generic": true, "": false,
	} {
		if got := canRewriteEgress(version); got != want {
			t.Errorf("%q: %v", version, got)
		}
	}
}

// With client affinity, a container's connections all go to one task.
func TestClientAffinityKeepsClientOnOneTask(t *testing.T) {
	x := newServed(t, 4)
	affine := datapath.ServiceEntry{Tunnel: "vx", Addr: netip.MustParseAddr(virtual), Slot: datapath.AffineSlot, Task: x.ports[1].Addr}
	x.ensure(append(entries(1, 2, 3, 4), affine))
	all := map[string]bool{}
	for i := range x.ns {
		by := x.who(i, "tcp", "80")
		if udp := x.who(i, "udp", "53"); len(by) != 1 || udp != by {
			t.Errorf("container %d: %s answer by TCP, %s by UDP, want one", i+1, by, udp)
		}
		all[by] = true
		if got := x.ping(i); got != "pong" {
			t.Errorf("container %d pings the service: %s", i+1, got)
		}
	}
	if len(all) < 2 {
		t.Errorf("all containers lead to one task: %v", all)
	}
}

// ipvs gives the first container's network an address that IPVS forwards to the second container. As in Docker's
// built-in overlay, IPVS runs in a namespace of its own and translates both addresses.
func (x *served) ipvs() (addr string, ok bool) {
	const lb, vip = "10.4.0.250", "10.4.0.201"
	if _, err := exec.LookPath("ipvsadm"); err != nil {
		return "", false
	}
	_ = exec.Command("modprobe", "-a", "ip_vs", "ip_vs_rr", "xt_ipvs", "iptable_nat").Run()
	x.host.Exec("sh", "-ec", "ip link add lb type veth peer name lb0; ip link set lb master br0 up")
	ns := netnstest.New(x.t)
	ns.Take("lb0", "eth0", netip.MustParsePrefix(lb+"/16"))
	out, err := ns.Output("sh", "-ec", fmt.Sprintf("ip addr add %[2]s/32 dev eth0; "+
		"echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv4/vs/conntrack; "+
		"ipvsadm -A -t %[2]s:80 -s rr; ipvsadm -a -t %[2]s:80 -r 10.4.0.2:80 -m; "+
		"iptables -t nat -A POSTROUTING -m ipvs --ipvs -j SNAT --to-source %[1]s", lb, vip))
	if err != nil {
		x.t.Logf("no IPVS: %v: %s", err, out)
	}
	return vip, err == nil
}

// BenchmarkServices measures throughput and sequential connections. It compares a service address with the container's
// own address and, if the kernel has IPVS, with the method of the built-in overlay.
func BenchmarkServices(b *testing.B) {
	x := newServed(b, 2)
	x.ensure(entries(2))
	targets := []struct{ name, addr string }{{"direct", "10.4.0.2"}, {"service", virtual}}
	if a, ok := x.ipvs(); ok {
		targets = append(targets, struct{ name, addr string }{"ipvs", a})
	}
	const size = 1 << 18
	took := map[string][]time.Duration{}
	rate := map[string][]time.Duration{}
	for b.Loop() {
		for range 10 {
			for _, w := range targets {
				var c net.Conn
				var err error
				for range 20 {
					start := time.Now()
					x.ns[0].Do(func() { c, err = net.Dial("tcp4", w.addr+":80") })
					if err != nil {
						b.Fatal(w.name, err)
					}
					took[w.name] = append(took[w.name], time.Since(start))
					_ = c.Close()
				}
				x.ns[0].Do(func() { c, err = net.Dial("tcp4", w.addr+":80") })
				if err != nil {
					b.Fatal(w.name, err)
				}
				go func() {
					for out := make([]byte, size); ; {
						if _, err := c.Write(out); err != nil {
							return
						}
					}
				}()
				in := make([]byte, 16*size)
				start := time.Now()
				if _, err := io.ReadFull(c, in); err != nil {
					b.Fatal(w.name, err)
				}
				rate[w.name] = append(rate[w.name], time.Since(start))
				_ = c.Close()
			}
		}
	}
	middle := func(list []time.Duration) float64 { slices.Sort(list); return list[len(list)/2].Seconds() }
	for _, w := range targets[1:] {
		b.ReportMetric(middle(rate["direct"])/middle(rate[w.name]), w.name+"/direct-throughput")
		b.ReportMetric(middle(took[w.name])/middle(took["direct"]), w.name+"/direct-connect")
	}
}

// Another program flushes the table's rules and adds a chain. The service ports must be reported as altered, and the
// foreign chain must not be mistaken for a port.
func TestFlushedServiceRulesAreDetectedAndRepaired(t *testing.T) {
	x := newServed(t, 2)
	x.ensure(entries(1, 2))
	x.host.Exec("nft", "flush table netdev weft; add chain netdev weft p9.other; add rule netdev weft p9.other counter")
	ports, _, _, err := x.s.Owned(t.Context())
	if err != nil || len(ports) != 2 || !ports[0].Altered || !ports[1].Altered {
		t.Fatalf("ports %+v, error %v; want two altered ones", ports, err)
	}
	if err := x.s.Remove(t.Context(), ports[1:], nil); err != nil {
		t.Error(err)
	}
	x.ensure(entries(1, 2))
	if got := x.who(0, "tcp", "80"); got != "1,2" {
		t.Errorf("after the repair, %s answer", got)
	}
}
