package netnstest

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// NS is a network namespace that exists as long as its test.
type NS struct {
	tb testing.TB
	mu sync.RWMutex // mu keeps fd from being closed while a goroutine enters the namespace.
	fd netns.NsHandle
}

// Enter switches the calling goroutine to a new namespace until the test ends. Functions that are
// registered with Cleanup after this call still run in it.
func Enter(tb testing.TB) *NS {
	tb.Helper()
	ns := New(tb)
	leave := ns.enter()
	tb.Cleanup(leave)
	return ns
}

// New creates a namespace with its loopback interface up, without entering it. It has the kernel's
// default settings, whatever the machine's are.
func New(tb testing.TB) *NS {
	tb.Helper()
	runtime.LockOSThread()
	old, err := netns.Get()
	if err != nil {
		runtime.UnlockOSThread()
		tb.Fatalf("open this thread's network namespace: %v", err)
	}
	defer func() { _ = old.Close() }()
	fd, err := netns.New()
	if err != nil {
		runtime.UnlockOSThread()
		skipUnprivileged(tb, err)
	}
	ns := &NS{tb: tb, fd: fd}
	tb.Cleanup(ns.Close)
	werr := resetSysctls()
	if err := netns.Set(old); err != nil {
		tb.Fatalf("leave the new network namespace: %v", err) // the thread is still locked, so it ends with the goroutine
	}
	runtime.UnlockOSThread()
	if werr != nil {
		tb.Fatalf("settings of the new network namespace: %v", werr)
	}
	for _, name := range namespacePrograms {
		Program(tb, name)
	}
	privateXtablesLock()
	h := ns.handle()
	defer h.Close()
	if err := h.LinkSetUp(&netlink.Device{Name: "lo", Index: 1}); err != nil {
		tb.Fatalf("set lo up: %v", err)
	}
	return ns
}

// namespacePrograms are the programs that tests with a namespace may run without calling [Program] first.
var namespacePrograms = []string{"busybox", "conntrack", "ip", "iptables-legacy", "iptables-nft", "nft", "sysctl", "tc"}

// privateXtablesLock makes each iptables-legacy of this process lock its own network namespace, instead of the
// machine's /run/xtables.lock, which Docker takes too.
var privateXtablesLock = sync.OnceFunc(func() {
	_ = os.Setenv("XTABLES_LOCKFILE", "/proc/self/ns/net") // Setenv fails only for an invalid name.
})

// NeedRoot skips a test that needs root for something other than [New], such as a mount, chown or a process in a
// namespace of its own. It tries to make a namespace, because root in a container may lack the privilege too.
func NeedRoot(tb testing.TB) {
	tb.Helper()
	New(tb)
}

// resetSysctls resets the sysctls that a new namespace inherits from the machine: Docker leaves forwarding on, systemd
// sets rp_filter, and other programs change which links reply to ARP requests.
func resetSysctls() error {
	err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("0"), 0)
	for _, iface := range []string{"all", "default"} {
		for _, name := range []string{"rp_filter", "route_localnet", "arp_ignore", "arp_announce", "arp_filter", "accept_local", "proxy_arp"} {
			err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/conf/"+iface+"/"+name, []byte("0"), 0))
		}
	}
	return err
}

// skipUnprivileged skips or fails a test that lacks the privilege to create namespaces.
func skipUnprivileged(tb testing.TB, err error) {
	tb.Helper()
	if !errors.Is(err, unix.EPERM) || os.Getenv("REQUIRE_NETNS") == "1" {
		tb.Fatalf("make a network namespace: %v", err)
	}
	tb.Skipf("needs root, to make a network namespace: %v", err)
}

// Open opens an existing namespace, such as /proc/PID/ns/net. It stays alive until the caller closes it.
func Open(tb testing.TB, path string) *NS {
	tb.Helper()
	fd, err := netns.GetFromPath(path)
	if err != nil {
		tb.Fatalf("open the network namespace %s: %v", path, err)
	}
	return &NS{tb: tb, fd: fd}
}

// Close gives the namespace up before its test ends. The kernel deletes it with its last process and socket.
func (ns *NS) Close() {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	_ = ns.fd.Close()
}

// Do runs f in the namespace, on the calling goroutine.
//
// Goroutines of libraries can outlive a test, such as a probe of memberlist or a dial of net/http. Once the
// namespace is gone, f runs in an empty one, where it reaches nothing.
func (ns *NS) Do(f func()) {
	ns.tb.Helper()
	leave := ns.enter()
	defer leave()
	f()
}

// enter switches the thread to the namespace and returns a function that switches it back.
func (ns *NS) enter() (leave func()) {
	ns.tb.Helper()
	runtime.LockOSThread()
	old, err := netns.Get()
	if err != nil {
		runtime.UnlockOSThread()
		ns.tb.Fatalf("open this thread's network namespace: %v", err)
	}
	if err := ns.switchThread(); err != nil {
		runtime.UnlockOSThread()
		_ = old.Close()
		ns.tb.Fatalf("enter network namespace: %v", err)
	}
	return func() {
		defer func() { _ = old.Close() }()
		if err := netns.Set(old); err != nil {
			ns.tb.Errorf("leave network namespace: %v", err)
			return // the thread is still locked, so it ends with the goroutine
		}
		runtime.UnlockOSThread()
	}
}

// switchThread switches the locked thread to the namespace, or to an empty one if the namespace is gone.
func (ns *NS) switchThread() error {
	ns.mu.RLock()
	defer ns.mu.RUnlock()
	if !ns.fd.IsOpen() {
		return unix.Unshare(unix.CLONE_NEWNET)
	}
	return netns.Set(ns.fd)
}

// Fd returns the namespace's file descriptor, for netlink calls that need one.
func (ns *NS) Fd() int { return int(ns.fd) }

// Exec runs a command in the namespace and returns its output. The test fails if the command fails.
func (ns *NS) Exec(name string, arg ...string) string {
	ns.tb.Helper()
	out, err := ns.Output(name, arg...)
	if err != nil {
		ns.tb.Fatalf("%s %q: %v\n%s", name, arg, err, out)
	}
	return out
}

// Output is Exec for commands that may fail.
func (ns *NS) Output(name string, arg ...string) (string, error) {
	ns.tb.Helper()
	var out []byte
	var err error
	// The child process is forked from the calling thread, so it starts in the thread's
	// namespace.
	ns.Do(func() { out, err = exec.CommandContext(ns.tb.Context(), name, arg...).CombinedOutput() })
	return string(out), err
}

// Start starts a command in the namespace and kills it when the test ends.
func (ns *NS) Start(name string, arg ...string) *exec.Cmd {
	ns.tb.Helper()
	cmd := exec.Command(name, arg...)
	var err error
	ns.Do(func() { err = cmd.Start() })
	if err != nil {
		ns.tb.Fatalf("start %s: %v", name, err)
	}
	ns.tb.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd
}

// Take moves a link from the calling goroutine's namespace into ns, renames it, adds addresses and
// sets it up, like the engine in Join.
func (ns *NS) Take(link, name string, addrs ...netip.Prefix) {
	ns.tb.Helper()
	here, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		ns.tb.Fatalf("open netlink: %v", err)
	}
	defer here.Close()
	l, err := here.LinkByName(link)
	if err != nil {
		ns.tb.Fatalf("take %s: %v", link, err)
	}
	if err := here.LinkSetNsFd(l, ns.Fd()); err != nil {
		ns.tb.Fatalf("move %s: %v", link, err)
	}
	there := ns.handle()
	defer there.Close()
	l, err = there.LinkByName(link)
	if err != nil {
		ns.tb.Fatalf("find moved %s: %v", link, err)
	}
	if err := there.LinkSetName(l, name); err != nil {
		ns.tb.Fatalf("rename %s to %s: %v", link, name, err)
	}
	for _, a := range addrs {
		if err := there.AddrAdd(l, address(a)); err != nil {
			ns.tb.Fatalf("add %s to %s: %v", a, name, err)
		}
	}
	if err := there.LinkSetUp(l); err != nil {
		ns.tb.Fatalf("set %s up: %v", name, err)
	}
}

// Return moves a link from ns back to the calling goroutine's namespace, sets it down and renames
// it, like the engine after Leave.
func (ns *NS) Return(link, name string) {
	ns.tb.Helper()
	here, err := netns.Get()
	if err != nil {
		ns.tb.Fatalf("find this namespace: %v", err)
	}
	defer func() { _ = here.Close() }()
	there := ns.handle()
	defer there.Close()
	l, err := there.LinkByName(link)
	if err != nil {
		ns.tb.Fatalf("return %s: %v", link, err)
	}
	if err := errors.Join(there.LinkSetDown(l), there.LinkSetName(l, name), there.LinkSetNsFd(l, int(here))); err != nil {
		ns.tb.Fatalf("return %s as %s: %v", link, name, err)
	}
}

// Gateway adds a default route through gw. The address determines the interface.
func (ns *NS) Gateway(gw netip.Addr) {
	ns.tb.Helper()
	h := ns.handle()
	defer h.Close()
	if err := h.RouteAdd(&netlink.Route{Gw: net.IP(gw.AsSlice())}); err != nil {
		ns.tb.Fatalf("add default route via %s: %v", gw, err)
	}
}

// handle opens a netlink socket in the namespace. The caller closes it.
func (ns *NS) handle() *netlink.Handle {
	ns.tb.Helper()
	h, err := netlink.NewHandleAt(ns.fd, unix.NETLINK_ROUTE)
	if err != nil {
		ns.tb.Fatalf("open netlink: %v", err)
	}
	return h
}

// address returns an address that is usable at once: duplicate address detection would delay an
// IPv6 address by a second.
func address(p netip.Prefix) *netlink.Addr {
	a := &netlink.Addr{IPNet: &net.IPNet{
		IP:   net.IP(p.Addr().AsSlice()),
		Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen()),
	}}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	return a
}

// PrivateMounts runs f on its own thread, in the network namespace ns and in a mount namespace that
// ends with f. f must not call t.Fatal.
func (ns *NS) PrivateMounts(f func() error) {
	ns.tb.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread is never unlocked, because it cannot leave a private mount namespace
		err := netns.Set(ns.fd)
		if err == nil {
			err = unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_FS)
		}
		if err == nil {
			err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
		}
		if err == nil {
			err = f()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		ns.tb.Error(err)
	}
}

// Unacknowledged returns how many bytes written to the connection the peer has not acknowledged.
func Unacknowledged(tb testing.TB, c *net.TCPConn) (n int) {
	tb.Helper()
	raw, err := c.SyscallConn()
	if err == nil {
		err = errors.Join(raw.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.TIOCOUTQ) }), err)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return n
}

// EnlargeBuffer lets a socket hold thousands of datagrams, because its reader may stall while the sender runs. The
// default buffer holds about 250, and SetReadBuffer is limited by the machine's net.core.rmem_max.
func EnlargeBuffer(tb testing.TB, c *net.UDPConn) {
	tb.Helper()
	raw, err := c.SyscallConn()
	if err != nil {
		tb.Fatal(err)
	}
	var setErr error
	err = raw.Control(func(fd uintptr) {
		setErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20)
	})
	if err := errors.Join(err, setErr); err != nil {
		tb.Fatal(err)
	}
}
