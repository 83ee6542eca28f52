//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// machine is a process with its own namespaces. Everything started in it dies with that process,
// and its links vanish with the last process in it.
type machine struct {
	name string
	dir  string // the machine's own files, which survive a reboot
	root string // the root file system; "" for that of the real machine
	init *exec.Cmd
	hold io.Closer // Closing hold ends the machine's init process.
}

// newMachine starts a machine, which ends with the test.
func newMachine(tb testing.TB, name, root string) *machine {
	tb.Helper()
	dir, err := os.MkdirTemp(suite.dir, name+"-") //nolint:usetesting // its path would be too long for sockets
	if err != nil {
		tb.Fatal(err)
	}
	m := &machine{name: name, dir: dir, root: root}
	tb.Cleanup(func() {
		if err := m.off(); err != nil {
			tb.Errorf("switch %s off: %v", name, err)
		}
		if err := os.RemoveAll(dir); err != nil {
			tb.Errorf("remove files of %s: %v", name, err)
		}
	})
	m.on(tb)
	return m
}

// on boots the machine: new namespaces, with only loopback.
func (m *machine) on(tb testing.TB) {
	tb.Helper()
	args := []string{"init", "-name", m.name, "-resolv-conf", suite.resolvConf}
	if m.root != "" {
		args = append(args, "-root", m.root, "-keep", suite.dir)
	}
	c := exec.Command(suite.probe, args...)
	c.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC,
		Setpgid:    true, // an interrupt at the terminal must reach only the test
	}
	c.Stderr = os.Stderr
	in, err := c.StdinPipe()
	if err != nil {
		tb.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}
	if err := c.Start(); err != nil {
		tb.Fatalf("start machine %s: %v", m.name, err)
	}
	m.init, m.hold = c, in
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil || line != "ready\n" {
		tb.Fatalf("machine %s said %q: %v", m.name, line, err)
	}
	m.net(tb, "ip", "link", "set", "lo", "up")
}

// off cuts the power: the kernel kills every process of the machine.
func (m *machine) off() error {
	if m.init == nil {
		return nil
	}
	_ = m.hold.Close()
	_ = m.init.Process.Kill()
	_ = m.init.Wait() // Wait's error only says that the process was killed.
	m.init = nil
	// An engine creates the control groups of its plugins outside --cgroup-parent.
	plugins, err := filepath.Glob(filepath.Join(m.dir, "data/plugins/*/config.json"))
	for _, config := range plugins {
		id := filepath.Base(filepath.Dir(config))
		err = errors.Join(err, removeCgroups("/"+id), removeCgroups("/plugins.moby/"+id))
	}
	return errors.Join(err, removeCgroups(m.cgroup()))
}

// cgroup is the parent of the machine's containers' control groups.
func (m *machine) cgroup() string { return "/" + filepath.Base(suite.dir) + "-" + filepath.Base(m.dir) }

// removeCgroups removes the empty groups that killed containers leave behind.
func removeCgroups(name string) error {
	roots, err := filepath.Glob("/sys/fs/cgroup/*" + name)
	if err != nil {
		return err
	}
	roots = append(roots, "/sys/fs/cgroup"+name)
	for _, r := range roots {
		var dirs []string
		_ = filepath.WalkDir(r, func(p string, d os.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, p)
			}
			return nil
		})
		for _, d := range slices.Backward(dirs) {
			if err := rmdirSoon(d); err != nil {
				return err
			}
		}
	}
	return nil
}

// rmdirSoon waits until a control group can be removed: a killed process leaves its group only when the kernel has
// finished with it.
func rmdirSoon(dir string) error {
	return waittest.Poll(func() error {
		if err := os.Remove(dir); !os.IsNotExist(err) {
			return err
		}
		return nil
	})
}

func (m *machine) pid() string { return strconv.Itoa(m.init.Process.Pid) }

// hostEnv returns the environment of programs on the test's machines. It lacks the user's proxies, language, and
// settings for Docker and weft.
func hostEnv() []string {
	var env []string
	for _, name := range []string{"PATH", "HOME", "TMPDIR", "GOGC"} {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// inNet returns a command that runs in m's network namespace, with the file system of the test process. Such a command
// sees the real machine's Docker and weft, so weft commands that call a plugin must use inside or engine.asUser.
func (m *machine) inNet(args ...string) *exec.Cmd {
	if args[0] == "nft" && suite.version.major >= 29 && suite.version.root != "" {
		// An older nft crashes on the sets that the engine's nftables backend creates with the tree's.
		args = append([]string{"chroot", suite.version.root}, args...)
	}
	c := exec.Command("nsenter", append([]string{"-t", m.pid(), "-n", "-u", "--"}, args...)...)
	c.Env = append(hostEnv(), "XTABLES_LOCKFILE="+filepath.Join(m.dir, "xtables.lock"))
	return c
}

// inside returns a command that runs in all of m's namespaces, with m's file system.
func (m *machine) inside(args ...string) *exec.Cmd {
	c := exec.Command("nsenter", append([]string{"-t", m.pid(), "-n", "-m", "-u", "-i", "-p", "--"}, args...)...)
	c.Env = hostEnv()
	return c
}

// file returns the path at which the test process finds a file of m's file system.
func (m *machine) file(path ...string) string {
	return filepath.Join("/proc", m.pid(), "root", filepath.Join(path...))
}

// net runs a command in the machine's network and returns its output.
func (m *machine) net(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := output(m.inNet(args...))
	if err != nil {
		tb.Fatalf("%s: %v", m.name, err)
	}
	return out
}

// output runs c and returns its stdout; the error carries its stderr.
func output(c *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	if err := c.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w: %s", strings.Join(c.Args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return stdout.String(), nil
}

// serve starts the probe's server in the machine's network. It ends with the test.
func (m *machine) serve(tb testing.TB, specs ...string) *exec.Cmd {
	tb.Helper()
	c := m.inNet(append([]string{suite.probe, "serve"}, specs...)...)
	var stderr transcript
	c.Stderr = &stderr
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { end(c) })
	// Until the server listens, datagrams and connections would be rejected.
	for _, s := range specs {
		proto, addr, _ := strings.Cut(s, ":")
		if !strings.Contains(addr, ":") {
			addr = ":" + addr
		}
		waittest.For(tb, "server on "+s, func() error {
			out, err := output(m.inNet(suite.probe, "free", proto, addr))
			if err != nil {
				return err
			}
			if !strings.Contains(out, "in use") {
				return fmt.Errorf("nobody listens: %s", stderr.String())
			}
			return nil
		})
	}
	return c
}

// end kills a process that the test started. nsenter replaces itself with the command, so there is
// no child process.
func end(c *exec.Cmd) {
	if c.Process != nil {
		_ = c.Process.Kill()
		_ = c.Wait() // Wait's error only says that the process was killed.
	}
}

// iface is one interface as "probe facts" prints it.
type iface struct {
	Name        string
	MTU         int
	MAC         string
	Up          bool
	Promiscuous bool
	Addrs       []string
	Routes      []string
}

func parseFacts(out string) ([]iface, error) {
	var f []iface
	return f, json.Unmarshal([]byte(out), &f)
}

// These are the addresses on the LAN. They are in documentation ranges, so that neither driver's automatic pools can
// overlap them.
const (
	host4, host6     = "198.51.100.1", "2001:db8:1::1"
	second4, second6 = "198.51.100.2", "2001:db8:1::2"
	client4, client6 = "198.51.100.100", "2001:db8:1::100"
)

// nameServer is in every machine's /etc/resolv.conf. A DNS server listens there only after a call of engine.siteDNS.
const nameServer = "10.255.0.53"

// lan is a switch with a client and other machines.
type lan struct {
	wire, client *machine
	card         string // the name of the network card in each machine
}

// newLAN creates a switch and a client with the addresses that most tests use.
func newLAN(tb testing.TB) *lan {
	tb.Helper()
	l := newLANOf(tb, "lan0", client4+"/24", client6+"/64")
	// The client has a route to all container networks through the host.
	l.client.net(tb, "ip", "route", "add", "10.0.0.0/8", "via", host4)
	l.client.net(tb, "ip", "-6", "route", "add", "fd00::/8", "via", host6)
	return l
}

// newLANOf creates the switch and the client. The switch has its own namespace, because an engine
// beside it would filter the bridge's frames.
func newLANOf(tb testing.TB, card string, client ...string) *lan {
	tb.Helper()
	l := &lan{wire: newMachine(tb, "wire", ""), client: newMachine(tb, "client", ""), card: card}
	l.wire.net(tb, "ip", "link", "add", "sw0", "type", "bridge")
	l.wire.net(tb, "ip", "link", "set", "sw0", "up")
	l.plug(tb, l.client, client...)
	return l
}

// plug connects a machine to the switch and gives it addresses. Its card keeps its MAC address
// after a reboot, like a real one. Otherwise, neighbors would continue to send to the old one.
func (l *lan) plug(tb testing.TB, m *machine, addrs ...string) {
	tb.Helper()
	port := "p-" + m.name
	mac := cardMAC(netip.MustParsePrefix(addrs[0]).Addr().String())
	l.wire.net(tb, "ip", "link", "add", port, "type", "veth", "peer", "name", l.card, "address", mac, "netns", m.pid())
	l.wire.net(tb, "ip", "link", "set", port, "master", "sw0", "up")
	for i, a := range addrs {
		args := []string{"ip", "addr", "add", a, "dev", l.card, "nodad"}
		if i > 1 {
			// The machine answers at further addresses, but does not prefer them as
			// source.
			args = append(args, "preferred_lft", "0")
		}
		m.net(tb, args...)
	}
	// If no device replies to ARP or neighbor discovery, the kernel gives up after three seconds and fails all waiting
	// connections. With more attempts, each connection reaches its own timeout.
	m.net(tb, "sysctl", "-qw", "net.ipv4.neigh."+l.card+".mcast_solicit=20")
	m.net(tb, "ip", "link", "set", l.card, "up")
	// A work queue of the kernel tells the switch of the carrier. Until then, the port drops all frames.
	waittest.For(tb, "the switch forwards to "+m.name, func() error {
		out, err := output(l.wire.inNet("ip", "-d", "link", "show", "dev", port))
		if err == nil && !strings.Contains(out, "state forwarding") {
			err = errors.New(out)
		}
		return err
	})
}

// keepNeighbors keeps the machine's kernel from probing a neighbor whose MAC address it knows, until the test ends.
// Otherwise the kernel would correct a stale entry after some seconds, even without a gratuitous ARP.
func (m *machine) keepNeighbors(tb testing.TB) {
	tb.Helper()
	m.net(tb, "sh", "-ec", neighborDelay, "3600")
	tb.Cleanup(func() { m.net(tb, "sh", "-ec", neighborDelay, "5") })
}

// neighborDelay is a script that sets how long all interfaces use a stale neighbor entry. $0 is the time in seconds.
const neighborDelay = `for f in /proc/sys/net/ipv[46]/neigh/*/delay_first_probe_time; do echo $0 >$f; done`

// station adds a LAN device: a machine with addresses and no engine.
func (l *lan) station(tb testing.TB, name string, addrs ...string) *machine {
	tb.Helper()
	m := newMachine(tb, name, "")
	l.plug(tb, m, addrs...)
	return m
}

// cardMAC returns the MAC address of the card of the machine with this address.
func cardMAC(addr string) string {
	ip := netip.MustParseAddr(addr).As4()
	return fmt.Sprintf("02:00:%02x:%02x:%02x:%02x", ip[0], ip[1], ip[2], ip[3])
}
