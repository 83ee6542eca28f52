package kernel

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/ports"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func addrs(list ...string) []netip.Addr {
	var out []netip.Addr
	for _, s := range list {
		out = append(out, netip.MustParseAddr(s))
	}
	return out
}

func reserve(tb testing.TB, k *Kernel, r datapath.PortRequest) uint16 {
	tb.Helper()
	port, err := k.Reserve(tb.Context(), r)
	if err != nil {
		tb.Fatalf("reserve %+v: %v", r, err)
	}
	return port
}

// free reports whether another program could use the port now.
func free(tb testing.TB, network, addr string) bool {
	tb.Helper()
	var c io.Closer
	var err error
	if strings.HasPrefix(network, "tcp") {
		c, err = net.Listen(network, addr)
	} else {
		c, err = net.ListenPacket(network, addr)
	}
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

func socketsOf(p datapath.Proto, port uint16, to string, hosts ...string) datapath.State {
	var s datapath.State
	for _, h := range hosts {
		s.Sockets = append(s.Sockets, datapath.Socket{Proto: p, Host: netip.AddrPortFrom(netip.MustParseAddr(h), port), To: addrPort(to)})
	}
	return s
}

func TestReserveBindsPortUntilRemoved(t *testing.T) {
	for _, c := range []struct {
		proto datapath.Proto
		net   string
	}{{datapath.TCP, "tcp"}, {datapath.UDP, "udp"}} {
		t.Run(c.net, func(t *testing.T) {
			k, _ := newKernel(t)
			both := addrs("0.0.0.0", "::")
			if got := reserve(t, k, datapath.PortRequest{Proto: c.proto, Hosts: both, First: 8080, Last: 8080}); got != 8080 {
				t.Errorf("port %d", got)
			}
			if free(t, c.net+"4", "127.0.0.1:8080") || free(t, c.net+"6", "[::1]:8080") {
				t.Error("the port is not held in both families")
			}
			wantState(t, k, datapath.State{}) // a reservation must not look like a leak
			if got := reserve(t, k, datapath.PortRequest{Proto: c.proto, Hosts: both, First: 8080, Last: 8080}); got != 8080 {
				t.Errorf("again: port %d", got)
			}
			if got := reserve(t, k, datapath.PortRequest{Proto: c.proto, Hosts: both, First: 8080, Last: 8082}); got != 8081 {
				t.Errorf("first free of a range: %d", got)
			}
			s := socketsOf(c.proto, 8080, "10.7.0.2:80", "0.0.0.0", "::")
			ensure(t, k, s)
			wantState(t, k, s)
			_, err := k.Reserve(t.Context(), datapath.PortRequest{Proto: c.proto, Hosts: both, First: 8080, Last: 8080})
			wantError(t, err, "8080/"+c.net, "0.0.0.0", "published for 10.7.0.2:80; stop that container, or choose another host port")
			_, err = k.Reserve(t.Context(), datapath.PortRequest{Proto: c.proto, Hosts: addrs("127.0.0.1"), First: 8080, Last: 8080})
			wantError(t, err, "127.0.0.1", "published for 10.7.0.2:80")
			_, err = k.Ensure(t.Context(), socketsOf(c.proto, 8080, "10.7.0.3:80", "0.0.0.0", "::"))
			wantError(t, err, "published for 10.7.0.2:80")
			remove(t, k, socketsOf(c.proto, 8080, "10.7.0.3:80", "0.0.0.0", "::"))
			wantState(t, k, s) // another container's port stays held
			remove(t, k, s)
			remove(t, k, socketsOf(c.proto, 8081, "10.7.0.2:80", "0.0.0.0", "::"))
			for _, p := range []string{"8080", "8081"} {
				if !free(t, c.net+"4", "0.0.0.0:"+p) || !free(t, c.net+"6", "[::]:"+p) {
					t.Errorf("port %s is still held", p)
				}
			}
		})
	}
}

func TestReserveDryRunChangesNoReservation(t *testing.T) {
	k, _ := newKernel(t)
	both := addrs("0.0.0.0", "::")
	for _, r := range []datapath.PortRequest{
		{Proto: datapath.TCP, Hosts: both, First: 8080},
		{Proto: datapath.TCP, Hosts: both, First: 8080, DryRun: true},
		{Proto: datapath.TCP, Hosts: both, First: 8081, DryRun: true},
		{Proto: datapath.TCP, Hosts: both, First: 8082, More: 1, DryRun: true},
	} {
		if _, err := k.Reserve(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	for port, want := range map[string]bool{"8080": false, "8081": true, "8082": true, "8083": true} {
		if free(t, "tcp4", "0.0.0.0:"+port) != want || free(t, "tcp6", "[::]:"+port) != want {
			t.Errorf("port %s: want free: %t", port, want)
		}
	}
	_, err := k.Reserve(t.Context(), datapath.PortRequest{Proto: datapath.TCP, Hosts: addrs("127.0.0.1"), First: 8080, DryRun: true})
	wantError(t, err, "another container")
}

func TestReserveFailsIfAnotherProgramUsesPort(t *testing.T) {
	const inUse = " is in use by another program; stop it, or choose another host port"
	for _, c := range []struct {
		proto     datapath.Proto
		net, addr string
		hosts     []netip.Addr
		words     []string
	}{
		{datapath.TCP, "tcp4", "0.0.0.0:8080", addrs("0.0.0.0"), []string{"port 8080/tcp on 0.0.0.0" + inUse}},
		{datapath.TCP, "tcp4", "127.0.0.1:8080", addrs("0.0.0.0"), []string{"port 8080/tcp on 0.0.0.0" + inUse}},
		{datapath.TCP, "tcp6", "[::1]:8080", addrs("0.0.0.0", "::"), []string{"port 8080/tcp on ::" + inUse}},
		{datapath.UDP, "udp4", "127.0.0.1:8080", addrs("0.0.0.0", "::"), []string{"port 8080/udp on 0.0.0.0" + inUse}},
		{datapath.UDP, "udp6", "[::]:8080", addrs("0.0.0.0", "::"), []string{"port 8080/udp on ::" + inUse}},
	} {
		t.Run(c.net+" "+c.addr, func(t *testing.T) {
			k, _ := newKernel(t)
			var other io.Closer
			var err error
			if c.proto == datapath.TCP {
				other, err = net.Listen(c.net, c.addr)
			} else {
				other, err = net.ListenPacket(c.net, c.addr)
			}
			if err != nil {
				t.Fatal(err)
			}
			_, err = k.Reserve(t.Context(), datapath.PortRequest{Proto: c.proto, Hosts: c.hosts, First: 8080, Last: 8080})
			wantError(t, err, c.words...)
			if err := other.Close(); err != nil {
				t.Fatal(err)
			}
			if !free(t, c.proto.String()+"4", "0.0.0.0:8080") || !free(t, c.proto.String()+"6", "[::]:8080") {
				t.Error("something that the failed call bound is still bound")
			}
		})
	}
}

func TestReservePicksFreePortFromRange(t *testing.T) {
	k, _ := newKernel(t)
	closeLater(t)(net.Listen("tcp6", "[::]:9000"))
	both := addrs("0.0.0.0", "::", "0.0.0.0")
	if got := reserve(t, k, datapath.PortRequest{Proto: datapath.TCP, Hosts: both, First: 9000, Last: 9002}); got != 9001 {
		t.Errorf("port %d; 9000 is taken in one family only, and so of no use", got)
	}
	if got := reserve(t, k, datapath.PortRequest{Proto: datapath.TCP, Hosts: both, First: 9000, Last: 9002}); got != 9002 {
		t.Errorf("port %d", got)
	}
	_, err := k.Reserve(t.Context(), datapath.PortRequest{Proto: datapath.TCP, Hosts: both, First: 9000, Last: 9002})
	wantError(t, err, "9000-9002/tcp", "0.0.0.0, ::")
	seen := map[uint16]bool{}
	for range 50 {
		port := reserve(t, k, datapath.PortRequest{Proto: datapath.UDP, Hosts: both, First: 0, Last: 0})
		if port == 0 || seen[port] {
			t.Errorf("kernel's choice %d, seen before: %t", port, seen[port])
		}
		seen[port] = true
		if free(t, "udp6", fmt.Sprintf("[::]:%d", port)) {
			t.Errorf("port %d is not held for IPv6", port)
		}
	}
	for _, bad := range []datapath.PortRequest{
		{Proto: datapath.TCP, Hosts: nil, First: 80, Last: 80},
		{Proto: datapath.Proto(1), Hosts: both, First: 80, Last: 80},
		{Proto: datapath.TCP, Hosts: both, First: 90, Last: 80},
		{Proto: datapath.TCP, Hosts: both, First: 0, Last: 80},
		{Proto: datapath.TCP, Hosts: []netip.Addr{{}}, First: 80, Last: 80},
	} {
		if _, err := k.Reserve(t.Context(), bad); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
	_, err = k.Reserve(newCountdown(t, 0), datapath.PortRequest{Proto: datapath.TCP, Hosts: both, First: 100, Last: 200})
	wantError(t, err, "canceled")
}

// bindsSCTP returns an error if the SCTP port cannot be bound at 127.0.0.1 now.
func bindsSCTP(port int) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		return err
	}
	return errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}), unix.Close(fd))
}

// If the kernel has no SCTP sockets, SCTP ports are published without being bound.
func TestReserveSCTPWorksWithoutKernelSupport(t *testing.T) {
	k, host := newKernel(t)
	log, records := test.NewNullLogger()
	configurePorts(k, host, ports.Config{Log: log})
	lacks := bindsSCTP(0)
	hosts := addrs("0.0.0.0", "::")
	reserve(t, k, datapath.PortRequest{Proto: datapath.SCTP, Hosts: hosts, First: 7000, Last: 7000})
	chosen := reserve(t, k, datapath.PortRequest{Proto: datapath.SCTP, Hosts: hosts, First: 0, Last: 0})
	if chosen == 0 {
		t.Error("no port was chosen")
	}
	s := socketsOf(datapath.SCTP, 7000, "10.7.0.2:70", "0.0.0.0", "::")
	ensure(t, k, s)
	wantState(t, k, s)
	_, err := k.Reserve(t.Context(), datapath.PortRequest{Proto: datapath.SCTP, Hosts: addrs("127.0.0.1"), First: 7000, Last: 7000})
	wantError(t, err, "7000/sctp", "published for 10.7.0.2:70")
	warnings := 0
	for _, e := range records.AllEntries() {
		if e.Level.String() == "warning" {
			warnings++
		}
	}
	if want := map[bool]int{true: 0, false: 1}[lacks == nil]; warnings != want {
		t.Errorf("%d warnings, want %d (the kernel's SCTP: %v)", warnings, want, lacks)
	}
	remove(t, k, s)
	wantState(t, k, datapath.State{})
	if lacks != nil {
		netnstest.Lacks(t, "SCTP sockets, for the rest: that a held port is refused to others", lacks)
	}
	reserve(t, k, datapath.PortRequest{Proto: datapath.SCTP, Hosts: hosts, First: 7001, Last: 7001})
	if err := bindsSCTP(7001); err == nil {
		t.Error("a held SCTP port was given to another")
	}
}

// The test measures the memory of 1000 bound ports of each protocol, and checks that they are released.
func TestThousandReservedPortsNeedLittleMemory(t *testing.T) {
	k, _ := newKernel(t)
	var s datapath.State
	for i := range uint16(1000) {
		s.Add(socketsOf(datapath.TCP, 10000+i, "10.7.0.2:80", "0.0.0.0"))
		s.Add(socketsOf(datapath.UDP, 10000+i, "10.7.0.2:80", "0.0.0.0"))
	}
	runtime.GC()
	var before, after runtime.MemStats
	n := runtime.NumGoroutine()
	runtime.ReadMemStats(&before)
	start := time.Now()
	ensure(t, k, s)
	took := time.Since(start)
	runtime.GC()
	runtime.ReadMemStats(&after)
	heap := (int64(after.HeapAlloc) - int64(before.HeapAlloc)) / 2000
	stack := (int64(after.StackInuse) - int64(before.StackInuse)) / 2000
	t.Logf("a held port costs %d bytes of heap and %d of stacks; 2000 took %s", heap, stack, took)
	if heap+stack > 16<<10 {
		t.Errorf("a held port costs %d bytes", heap+stack)
	}
	got := owned(t, k).Sockets
	byText := cmpopts.SortSlices(func(a, b datapath.Socket) bool { return a.String() < b.String() })
	if d := cmp.Diff(s.Sockets, got, cmpopts.EquateComparable(datapath.Socket{}), byText); d != "" {
		t.Errorf("sockets (-want +got):\n%s", d)
	}
	remove(t, k, datapath.State{Sockets: s.Sockets[:1000]})
	k.sockets.Close() // release the remaining ports as the end of the process would
	awaitGoroutines(t, n)
	if !free(t, "tcp4", "0.0.0.0:10999") || !free(t, "udp4", "0.0.0.0:10000") {
		t.Error("ports are still held")
	}
}
