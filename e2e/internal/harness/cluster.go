//go:build e2e

package harness

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the subnets and the VNI of the overlay network "blue", and the cluster's password.
const (
	Blue4, blue6 = "10.44.0.0/16", "fd44::/64"
	BlueVNI      = "4242"
	Secret       = "correct horse battery staple"
)

// Members are the hosts of one cluster.
type Members []*Engine

// UnderlayAddr returns the address of the nth host, counted from 1.
func UnderlayAddr(n int) string { return fmt.Sprintf("198.51.100.%d", 10+n) }

// NewMembers creates n hosts with engines on one LAN.
func NewMembers(tb testing.TB, n int) Members {
	tb.Helper()
	l := NewLAN(tb)
	var all Members
	for i := range n {
		addrs := []string{UnderlayAddr(i+1) + "/24", fmt.Sprintf("2001:db8:1::%d/64", 10+i+1)}
		all = append(all, l.Host(tb, fmt.Sprintf("host%d", i+1), addrs, nil, func(*Engine) {}))
	}
	return all
}

// Join installs the plugin on all hosts, each with the next host in PEERS.
func (all Members) Join(tb testing.TB, settings ...string) {
	tb.Helper()
	for i, e := range all {
		peer := UnderlayAddr((i+1)%len(all) + 1)
		e.InstallPlugin(tb, append([]string{"PEERS=" + peer, "SECRET=" + Secret, "UNDERLAY=lan0"}, settings...)...)
	}
	for _, e := range all {
		e.WaitPlugin(tb) // On a slow machine, deriving the key takes longer than a call may wait.
	}
}

// Network creates an overlay network on all hosts, each with its own part of the subnet.
func (all Members) Network(tb testing.TB, name string, options ...string) {
	tb.Helper()
	for i, e := range all {
		args := []string{"network", "create", "-d", Driver, "--ipam-driver", Driver, "--ipv6", "-o", "mode=overlay", "-o", "vni=" + BlueVNI,
			"--subnet", Blue4, "--ip-range", fmt.Sprintf("10.44.%d.0/24", i+1), "--subnet", blue6, "--ip-range", fmt.Sprintf("fd44::%d:0/112", i+1)}
		e.Must(tb, slices.Concat(args, options, []string{name})...)
	}
}

// Reach waits until every container in the list reaches every other one on the network blue.
func (all Members) Reach(tb testing.TB, containers []string) {
	tb.Helper()
	for i, from := range all {
		for j, to := range all {
			for _, a := range to.Addresses(tb, containers[j], "blue") {
				from.Dials(tb, containers[i], a, to.Name)
			}
		}
	}
}

// Empty waits until no container runs.
func (all Members) Empty(tb testing.TB) {
	tb.Helper()
	for _, e := range all {
		waittest.For(tb, "tasks end", func() error {
			if ids := e.mustRunning(tb, "status", "running"); len(ids) > 0 {
				return fmt.Errorf("%s still runs %s", e.Name, ids)
			}
			return nil
		})
	}
}

// End removes all containers and networks from the hosts, and checks that nothing is left.
func (all Members) End(t *testing.T) {
	t.Helper()
	for _, e := range all {
		e.CheckAgrees(t)
	}
	for _, e := range all {
		e.RemoveAll(t)
	}
	for _, e := range all {
		e.CheckClean(t)
	}
}

// Drop removes containers and then their network on all hosts.
func (all Members) Drop(tb testing.TB, network string, list []Container) {
	tb.Helper()
	for _, b := range list {
		b.Engine.Must(tb, "rm", "-f", b.Name)
	}
	for _, e := range all {
		if err := e.RemoveNetworks(tb, []string{network}); err != nil {
			tb.Fatal(err)
		}
	}
}

// OverlayArgs returns the arguments for an overlay network with 10.N.0.0/16 and fdN::/64. The host
// assigns addresses from the part with its number.
func (e *Engine) OverlayArgs(name string, n int, args ...string) []string {
	part := strings.TrimPrefix(e.Name, "host")
	all := []string{"network", "create", "-d", Driver, "--ipam-driver", Driver, "-o", "mode=overlay", "--ipv6",
		"--subnet", fmt.Sprintf("10.%d.0.0/16", n), "--ip-range", fmt.Sprintf("10.%d.%s.0/24", n, part),
		"--subnet", fmt.Sprintf("fd%d::/64", n), "--ip-range", fmt.Sprintf("fd%d::%s:0/112", n, part)}
	return append(append(all, args...), name)
}

// EtcdOn starts etcd on the client of a LAN, at all its addresses. The process ends with the test.
func EtcdOn(tb testing.TB, m *Machine) *exec.Cmd {
	tb.Helper()
	binary, err := exec.LookPath("etcd")
	if err != nil {
		tb.Fatalf("needs etcd (Debian: etcd-server): %v", err)
	}
	c := m.InNet(binary, "--data-dir", filepath.Join(m.Dir, "etcd"), "--log-level", "error", "--logger", "zap",
		"--listen-client-urls", "http://0.0.0.0:2379", "--advertise-client-urls", "http://127.0.0.1:2379",
		"--listen-peer-urls", "http://127.0.0.1:2380", "--initial-advertise-peer-urls", "http://127.0.0.1:2380",
		"--initial-cluster", "default=http://127.0.0.1:2380")
	if runtime.GOARCH != "amd64" { // etcd 3.4 starts on other architectures only with this variable.
		c.Env = append(HostEnv(), "ETCD_UNSUPPORTED_ARCH="+runtime.GOARCH)
	}
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { KillProcess(c) })
	waittest.For(tb, "etcd answers", func() error {
		_, err := etcdKeys(m)
		return err
	})
	return c
}

// EtcdEmpty waits until weft has no keys in etcd, except those of running hosts.
func EtcdEmpty(tb testing.TB, m *Machine) {
	tb.Helper()
	waittest.For(tb, "nothing is left in etcd", func() error {
		keys, err := etcdKeys(m)
		left := slices.DeleteFunc(keys, func(k string) bool { return strings.Contains(k, "/overlay/alive/") })
		if err == nil && len(left) > 0 {
			err = fmt.Errorf("left: %v", left)
		}
		return err
	})
}

// etcdKeys returns all of weft's keys in etcd.
func etcdKeys(m *Machine) ([]string, error) {
	enc := base64.StdEncoding.EncodeToString
	request := fmt.Sprintf(`{"key":%q,"range_end":%q,"keys_only":true}`, enc([]byte("/weft/")), enc([]byte("/weft0")))
	out, err := Output(m.InNet("curl", "-sS", "--max-time", fmt.Sprint(waittest.Timeout.Seconds()), "-d", request, "http://127.0.0.1:2379/v3/kv/range"))
	if err != nil {
		return nil, err
	}
	var answer struct{ Kvs []struct{ Key []byte } }
	if err := json.Unmarshal([]byte(out), &answer); err != nil {
		return nil, fmt.Errorf("%s: %w", out, err)
	}
	var keys []string
	for _, kv := range answer.Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys, nil
}
