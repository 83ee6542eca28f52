//go:build e2e

package daemon

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// clusterHost is a separate host that runs `weft serve` and has an overlay network.
type clusterHost struct {
	*servetest.Plugin
	t *testing.T
	n int // The host's address is 192.0.2.n.
	// plain is weft built without the race detector. With the detector, deriving a key from a password exceeds a call's
	// time limit.
	plain string
	ns    *netnstest.NS
	made  int // the number of endpoints created so far

	kills, steps, refused int
}

const secretNet = "5ec0e75ec0e75ec0e75ec0e75ec0e75ec0e75ec0e75ec0e75ec0e75ec0e75ec0"

// begin starts or restarts the process, with its original password.
func (h *clusterHost) begin() {
	h.t.Helper()
	dir := h.t.TempDir()
	if h.Plugin != nil {
		dir = h.StateDir
	}
	cmd := exec.Command(h.plain, "serve", "--socket", dir+"/p.sock", "--state", dir, "--peers", "192.0.2.1,192.0.2.2,192.0.2.3", "--underlay", "eth0")
	cmd.Env = servetest.Env("SECRET=old")
	h.ns.Do(func() { h.Plugin = servetest.StartCommand(h.t, dir, cmd) })
	h.AwaitServing(h.t)
}

func (h *clusterHost) kill() {
	h.kills++
	h.Kill()
}

// step runs a step of `weft secret`. If refusal is not empty, the step has to fail with that text.
func (h *clusterHost) step(step, password, refusal string) {
	h.t.Helper()
	h.steps++
	if refusal != "" {
		h.refused++
	}
	cmd := servetest.Command("secret", step)
	cmd.Stdin = strings.NewReader(password + "\n")
	code, out, errs := h.RunCommand(h.t, cmd)
	if refused := code != 0; refused != (refusal != "") || !strings.Contains(out+errs, refusal) {
		h.t.Errorf("host %d, secret %s %s: exit code %d, %q; want %q", h.n, step, password, code, out+errs, refusal)
	}
}

// endpoint creates a container's endpoint and returns its MAC address.
func (h *clusterHost) endpoint() (id, address, mac string) {
	h.t.Helper()
	h.made++
	id = fmt.Sprintf("%02x%03x%059x", h.n, h.made, 0)
	address, mac = fmt.Sprintf("10.77.%d.%d/16", h.n, h.made), fmt.Sprintf("02:77:00:00:%02x:%02x", h.n, h.made)
	h.Must(h.t, "NetworkDriver.CreateEndpoint",
		fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"MacAddress":%q}}`, secretNet, id, address, mac))
	return id, address, mac
}

// container starts a container.
func (h *clusterHost) container() (c *netnstest.NS, address netip.Addr) {
	h.t.Helper()
	id, text, _ := h.endpoint()
	m := h.Must(h.t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/var/run/docker/netns/%d"}`, secretNet, id, h.n))
	name := m["InterfaceName"].(map[string]any)["SrcName"].(string)
	c = netnstest.New(h.t)
	p := netip.MustParsePrefix(text)
	h.ns.Do(func() { c.Take(name, "eth0", p) })
	return c, p.Addr()
}

// knows reports whether the host's kernel has a forwarding entry for a MAC address.
func (h *clusterHost) knows(mac string) bool {
	h.t.Helper()
	return strings.Contains(h.ns.Exec("bridge", "fdb", "show"), mac)
}

// awaitNewEndpoints creates an endpoint on every host, and waits until all hosts know it.
func awaitNewEndpoints(t *testing.T, after string, hosts ...*clusterHost) {
	t.Helper()
	for _, from := range hosts {
		_, _, mac := from.endpoint()
		for _, to := range hosts {
			waittest.For(t, fmt.Sprintf("after %s, host %d hears what is new on host %d", after, to.n, from.n), func() error {
				if to != from && !to.knows(mac) {
					return fmt.Errorf("its peers: %+v", statusOf(t, to.Plugin).Cluster)
				}
				return nil
			})
		}
	}
}

// TestSecretRotationLosesNoTraffic changes the password of three hosts with the command, while containers
// communicate and gossip continues. It includes a kill after a step, a step too early, a repeated
// step, a mistyped password, and one host that is down throughout.
func TestSecretRotationLosesNoTraffic(t *testing.T) {
	t.Parallel()
	lan := netnstest.Enter(t)
	plain := shippedProgram(t)
	lan.Exec("sh", "-ec", "ip link add br0 type bridge; ip link set br0 up")
	var hosts []*clusterHost
	for n := 1; n <= 3; n++ {
		h := &clusterHost{t: t, n: n, ns: netnstest.New(t), plain: plain}
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add h%[1]d type veth peer name p%[1]d; ip link set h%[1]d master br0 up", n))
		h.ns.Take(fmt.Sprintf("p%d", n), "eth0", netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", n)))
		h.begin()
		h.Must(t, "NetworkDriver.CreateNetwork",
			`{"NetworkID":"`+secretNet+`","Options":{"com.docker.network.generic":{"mode":"overlay","vni":"77"}},"IPv4Data":[{"Pool":"10.77.0.0/16"}]}`)
		hosts = append(hosts, h)
	}
	one, two, three := hosts[0], hosts[1], hosts[2]
	a, _ := one.container()
	b, to := two.container()
	awaitNewEndpoints(t, "the start", hosts...)
	lost := startEchoTraffic(t, a, b, to)

	three.kill()
	three.step("add", "new", "the plugin is not running") // The killed plugin's socket has no listener.
	one.step("use", "new", "not added on this host")
	one.step("remove", "old", "in use on this host")
	one.step("add", "new", "")
	one.step("add", "new", "") // Repeating a step must succeed.
	one.kill()
	one.begin()
	awaitNewEndpoints(t, "adding it on one host, and a kill", one, two)
	one.step("use", "new", "") // This step comes too early: host 2 does not accept the password yet.
	two.step("add", "new", "")
	awaitNewEndpoints(t, "using it before all accepted it", one, two)
	one.kill()
	one.begin()
	two.step("remove", "old", "in use on this host")
	two.step("use", "new", "")
	two.kill()
	two.begin()
	awaitNewEndpoints(t, "using it, and kills", one, two)
	one.step("remove", "old", "")
	one.step("remove", "old", "")
	awaitNewEndpoints(t, "removing the old one on one host", one, two)
	two.step("remove", "odl", "nothing matched")
	if code, out, errs := two.Weft(t, "secret", "prune"); code != 0 || !strings.Contains(out, "1 removed") {
		t.Errorf("secret prune: exit code %d, %q", code, out+errs)
	}
	two.kill()
	two.begin()
	two.step("use", "old", "not added on this host")
	awaitNewEndpoints(t, "removing the old one, and a kill", one, two)

	three.begin() // Host 3 knows only the old password.
	waittest.For(t, "the host that was down says why it hears nobody", func() error {
		if cluster := statusOf(t, three.Plugin).Cluster; !strings.Contains(fmt.Sprint(cluster.Warnings), "another password") {
			return fmt.Errorf("it says %+v", cluster)
		}
		return nil
	})
	_, _, mac := three.endpoint()
	three.step("add", "new", "")
	three.step("use", "new", "")
	three.step("remove", "old", "")
	awaitNewEndpoints(t, "the steps on the host that was down", hosts...)
	waittest.Until(t, "what was made while the password was wrong is told later", func() bool { return one.knows(mac) })
	for _, h := range hosts {
		waittest.For(t, fmt.Sprintf("host %d has no troubles", h.n), func() error {
			if troubles := statusOf(t, h.Plugin).Cluster.Warnings; len(troubles) > 0 {
				return fmt.Errorf("it has %v", troubles)
			}
			return nil
		})
		if d := statusOf(t, h.Plugin).Drift; d.Error != "" {
			t.Errorf("host %d: %s", h.n, d.Error)
		}
	}
	sent, missed := lost()
	if missed > 0 || sent == 0 {
		t.Errorf("of %d datagrams %d got no answer", sent, missed)
	}
	for _, h := range hosts {
		t.Logf("host %d: %d steps, of which %d had to fail, %d kills", h.n, h.steps, h.refused, h.kills)
	}
	t.Logf("of %d datagrams %d got no answer", sent, missed)
}

// startEchoTraffic makes one container echo another's datagrams, one at a time, until lost is called.
func startEchoTraffic(t *testing.T, a, b *netnstest.NS, to netip.Addr) (lost func() (sent, missed int)) {
	t.Helper()
	open := func(ns *netnstest.NS, f func() (*net.UDPConn, error)) (c *net.UDPConn) {
		var err error
		ns.Do(func() { c, err = f() })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	server := net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 7000))
	echo := open(b, func() (*net.UDPConn, error) { return net.ListenUDP("udp", server) })
	client := open(a, func() (*net.UDPConn, error) { return net.DialUDP("udp", nil, server) })
	var wg sync.WaitGroup
	wg.Go(func() {
		buf := make([]byte, 8)
		for {
			n, from, err := echo.ReadFromUDPAddrPort(buf)
			if err != nil {
				return // The socket was closed.
			}
			_, _ = echo.WriteToUDPAddrPort(buf[:n], from)
		}
	})
	stop := make(chan struct{})
	sent, missed := 0, 0
	var sender sync.WaitGroup
	sender.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-t.Context().Done():
				return
			case <-time.After(20 * time.Millisecond): // the pause limits the rate of the datagrams
			}
			want := binary.BigEndian.AppendUint64(nil, uint64(sent))
			sent++
			got := make([]byte, 8)
			_ = client.SetDeadline(time.Now().Add(waittest.Timeout))
			if _, err := client.Write(want); err != nil {
				missed++
			} else if _, err := client.Read(got); err != nil || !bytes.Equal(got, want) {
				missed++
			}
		}
	})
	return func() (int, int) {
		close(stop)
		sender.Wait()
		_ = echo.Close()
		wg.Wait()
		return sent, missed
	}
}
