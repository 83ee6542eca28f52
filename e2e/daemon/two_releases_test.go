//go:build e2e

package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// upgradedHost is a cluster member that is upgraded and downgraded. Besides the network of [policyHost], it has a
// network with DNS names, whose address space the hosts divide or share. Its fake engine knows the containers' names.
type upgradedHost struct {
	*policyHost
	program string // the running program
	env     []string
	blue    string // the pool's ID
	settled int    // the number of containers started so far

	mu    sync.Mutex
	names map[string]string // container names, by endpoint ID
}

const blueNet = "b10eb10eb10eb10eb10eb10eb10eb10eb10eb10eb10eb10eb10eb10eb10eb10e"

// withEngine starts a program with the engine's socket where the plugin expects it: in the root of its file system.
const withEngine = `root=$1; mkdir "$root"; mount -t tmpfs root "$root"; mount --make-unbindable "$root"
for f in /*; do
	if [ -L "$f" ]; then cp -P "$f" "$root$f"; elif [ -d "$f" ]; then mkdir "$root$f"; mount --rbind "$f" "$root$f"; fi
done
ln -s "$2" "$root/engine.sock"
shift 2
exec chroot "$root" "$@"`

// serve stops the running release and starts the given one, as `docker plugin upgrade` does.
func (h *upgradedHost) serve(program string) {
	h.t.Helper()
	if h.Plugin != nil {
		h.Stop(h.t)
	}
	h.program = program
	root := filepath.Join(h.dir, "root")
	_ = os.Remove(root) // The previous process left this directory.
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", withEngine, "sh", root, filepath.Join(h.dir, "engine.sock"),
		program, "serve", "--socket", h.dir+"/p.sock", "--state", h.dir, "--underlay", "lan0")
	cmd.Env = servetest.Env(h.env...)
	h.ns.Do(func() { h.Plugin = servetest.StartCommand(h.t, h.dir, cmd) })
	h.AwaitServing(h.t)
}

// secret changes the password, and finishes each step on all hosts before the next. Each host runs the command of its
// own release.
func (x *twoReleases) secret(from, to string) {
	x.t.Helper()
	for _, step := range []struct{ name, password string }{{"add", to}, {"use", to}, {"remove", from}} {
		for _, h := range x.hosts {
			cmd := exec.Command(h.program, "secret", step.name)
			cmd.Stdin = strings.NewReader(step.password + "\n")
			if code, out, errs := h.RunCommand(x.t, cmd); code != 0 {
				x.t.Fatalf("host %d: secret %s: exit code %d: %s%s", h.n, step.name, code, out, errs)
			}
		}
	}
}

// fakeEngine serves the names of this host's containers.
func (h *upgradedHost) fakeEngine() {
	h.t.Helper()
	l, err := net.Listen("unix", filepath.Join(h.dir, "engine.sock"))
	if err != nil {
		h.t.Fatal(err)
	}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		all := []map[string]any{}
		for ep, name := range h.names {
			on := map[string]any{"blue": map[string]string{"NetworkID": blueNet, "EndpointID": ep}}
			all = append(all, map[string]any{"Id": ep, "Names": []string{"/" + name}, "NetworkSettings": map[string]any{"Networks": on}})
			if strings.Contains(r.URL.Path, ep) {
				_ = json.NewEncoder(w).Encode(all[len(all)-1])
				return
			}
		}
		_ = json.NewEncoder(w).Encode(all)
	})
	srv := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler}}
	srv.Start()
	h.t.Cleanup(srv.Close)
}

var routedNet = servetest.HexID("routed")

// addRoutedNetwork makes the host advertise a network without a tunnel, which the other host lacks.
func (h *upgradedHost) addRoutedNetwork() {
	h.t.Helper()
	h.Must(h.t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+routedNet+`","Options":{"com.docker.network.generic":{"mode":"routed"}},`+
		`"IPv4Data":[{"Pool":"10.46.0.0/24","Gateway":"10.46.0.1/24"}]}`)
	if !slices.ContainsFunc(statusOf(h.t, h.Plugin).Networks, func(n status.Network) bool { return n.SharedGroups }) {
		h.t.Error("the routed network is not advertised")
	}
}

// namedContainer is a container on the overlay network that has DNS names.
type namedContainer struct {
	*netnstest.NS
	host *upgradedHost
	ep   string
	name string
	addr netip.Addr
}

// settle runs a container with the given address, or with an automatic one for "".
func (h *upgradedHost) settle(name, address string) namedContainer {
	h.t.Helper()
	var text string
	// Retry until the previous host's release of the address has arrived.
	waittest.Until(h.t, fmt.Sprintf("%s gets an address on host %d", name, h.n), func() bool {
		_, m := h.Call(h.t, "IpamDriver.RequestAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q,"Options":{}}`, h.blue, address))
		text, _ = m["Address"].(string)
		return text != ""
	})
	p := netip.MustParsePrefix(text)
	// Like the engine, never reuse an ID: the counters of dropped frames outlive a link, under its name.
	h.settled++
	r := namedContainer{netnstest.New(h.t), h, servetest.HexID(fmt.Sprint(h.n, ".", h.settled, name)), name, p.Addr()}
	h.Must(h.t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q},"Options":{}}`, blueNet, r.ep, text))
	h.Must(h.t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/s/%s"}`, blueNet, r.ep, name))
	h.ns.Do(func() { r.Take(record.PeerEnd(r.ep), "eth0", p) })
	h.mu.Lock()
	defer h.mu.Unlock()
	h.names[r.ep] = name
	return r
}

// leave removes a container.
func (r namedContainer) leave() {
	h := r.host
	h.t.Helper()
	h.mu.Lock()
	delete(h.names, r.ep)
	h.mu.Unlock()
	for _, method := range []string{"Leave", "DeleteEndpoint"} {
		h.Must(h.t, "NetworkDriver."+method, fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, blueNet, r.ep))
	}
	h.Must(h.t, "IpamDriver.ReleaseAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, h.blue, r.addr))
}

// finds reports whether a container resolves another one's name and reaches it. Nothing listens there, so a refused
// connection counts as success.
func (r namedContainer) finds(o namedContainer) bool {
	if resolve(r.NS, "udp", "10.45.0.1:53", o.name, dns.TypeA, window) != o.addr.String() {
		return false
	}
	var err error
	r.Do(func() { _, err = net.DialTimeout("tcp", netip.AddrPortFrom(o.addr, 9).String(), window) })
	return errors.Is(err, syscall.ECONNREFUSED)
}

// twoReleases is a cluster of two hosts on one LAN, which may run different releases.
type twoReleases struct {
	t     *testing.T
	hosts []*upgradedHost
	boxes []policyBox
	blue  []namedContainer
	moves namedContainer
}

func newTwoReleases(t *testing.T, program string, env func(*netnstest.NS) []string) *twoReleases {
	t.Helper()
	x := &twoReleases{t: t}
	lan := netnstest.New(t)
	lan.Exec("sh", "-ec", "ip link add lan type bridge; ip link set lan up")
	for n := 1; n <= 2; n++ {
		h := &upgradedHost{policyHost: &policyHost{t: t, n: n, ns: netnstest.New(t), dir: t.TempDir(), id: strings.Repeat(fmt.Sprint(n), 64)},
			names: map[string]string{}}
		h.file, h.env = filepath.Join(h.dir, "policy"), env(h.ns)
		h.gateway6 = "fd44::ff:1/64"
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name lan0 netns /proc/%d/fd/%d; ip link set p%[1]d master lan up", n, os.Getpid(),
			h.ns.Fd()))
		h.ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 192.0.2.%d/24 dev lan0; ip link set lan0 up", n))
		h.fakeEngine()
		h.serve(program)
		x.hosts = append(x.hosts, h)
	}
	for _, h := range x.hosts {
		waittest.Until(t, "the hosts hear each other", func() bool {
			peers := statusOf(t, h.Plugin).Cluster.Peers
			return len(peers) == 1 && !peers[0].Unheard
		})
	}
	for _, h := range x.hosts {
		if status, m := h.create(`,"policy":"closed"`); status != 200 {
			t.Fatal(m)
		}
		h.blue = fmt.Sprint(h.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.45.0.0/16","Options":{"space":"blue"}}`)["PoolID"])
		h.Must(t, "IpamDriver.RequestAddress", fmt.Sprintf(`{"PoolID":%q,"Address":"10.45.0.1",`+
			`"Options":{"RequestAddressType":"com.docker.network.gateway"}}`, h.blue))
		h.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+blueNet+`","Options":{"com.docker.network.generic":{"mode":"overlay","vni":"9",`+
			`"dns":"true"}},"IPv4Data":[{"Pool":"10.45.0.0/16","Gateway":"10.45.0.1/16"}]}`)
	}
	return x
}

// agree exercises every feature that involves both hosts, from each of them.
func (x *twoReleases) agree(when string) {
	t := x.t
	t.Helper()
	for i, h := range x.hosts {
		o := x.hosts[1-i]
		what := fmt.Sprintf("%s, host %d", when, h.n)
		n := len(x.boxes) + 1

		// Check names, addresses that only one host assigns, and an address that moves with its container.
		x.blue = append(x.blue, h.settle(fmt.Sprintf("web%d", n), ""))
		if x.moves.host != nil {
			x.moves.leave()
		}
		x.moves = h.settle("moves", "10.45.200.1")
		for _, r := range x.blue {
			for _, to := range append(x.blue, x.moves) {
				if r.host != to.host { // Docker's own DNS resolves containers of the same host.
					waittest.Until(t, what+": "+r.name+" finds "+to.name, func() bool { return r.finds(to) })
				}
				if r.name != to.name && r.addr == to.addr {
					t.Errorf("%s: %s and %s have %s", what, r.name, to.name, r.addr)
				}
			}
		}

		// A policy that is set on one host applies to new containers on both.
		x.boxes = append(x.boxes, h.run(fmt.Sprintf("box%d", n), `"group":"`+[]string{"web", "db"}[i]+`"`, n))
		policy := fmt.Sprintf("policy=closed\nallow %s tcp %d\n", []string{"web -> db", "db -> web"}[n/2%2], []int{80, 5432}[i])
		h.set(policy)
		awaitPolicy(t, []*policyHost{h.policyHost, o.policyHost}, what, policy)
		if open := cells(t, what, o.policyHost, x.boxes); (open > 0) != (n > 1) {
			t.Errorf("%s: %d ways are open with %q", what, open, policy)
		}
	}
	for _, h := range x.hosts {
		last := ""
		waittest.Until(t, fmt.Sprintf("%s: nothing is wrong on host %d", when, h.n), func() bool {
			found := statusWarnings(t, h.Plugin)
			if text := strings.Join(found, "; "); len(found) > 0 && text != last {
				last = text
				t.Logf("%s: host %d finds %s", when, h.n, text)
			}
			return len(found) == 0
		})
		if d := statusOf(t, h.Plugin).Drift; d.Repairs > 0 {
			t.Errorf("%s: host %d repaired %q", when, h.n, d.Repaired)
		}
	}
}

// TestHostsOfTwoReleasesInteroperate runs a cluster with hosts of two releases, as during an upgrade or after one
// host's downgrade.
//
//tier:essential a cluster with the last release
func TestHostsOfTwoReleasesInteroperate(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, interoperate, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func interoperate(t *testing.T, commit string) {
	t.Helper()
	before, now := releasetest.Build(t, commit), shippedProgram(t)
	for _, first := range []int{0, 1} {
		t.Run(fmt.Sprintf("host %d first", first+1), func(t *testing.T) {
			t.Parallel()
			x := newTwoReleases(t, before, func(*netnstest.NS) []string { return []string{"PEERS=192.0.2.1,192.0.2.2", "SECRET=old"} })
			x.upgrade(first, true, now, before)
		})
	}
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		etcd := etcdtest.Start(t, etcdtest.Config{})
		x := newTwoReleases(t, before, func(ns *netnstest.NS) []string {
			servetest.Forward(t, ns, "127.0.0.1:2379", strings.TrimPrefix(etcd.Endpoints, "etcd://"))
			return []string{"STORE=etcd://127.0.0.1:2379"}
		})
		x.upgrade(0, false, now, before)
	})
}

func (x *twoReleases) upgrade(first int, password bool, now, before string) {
	x.agree("before")
	lost := startEchoTraffic(x.t, x.blue[0].NS, x.blue[1].NS, x.blue[1].addr)
	x.hosts[first].serve(now)
	x.hosts[first].addRoutedNetwork()
	x.agree("one upgraded")
	if statusOf(x.t, x.hosts[0].Plugin).Commit == statusOf(x.t, x.hosts[1].Plugin).Commit {
		x.t.Error("both hosts have the same release")
	}
	if password {
		x.secret("old", "new")
		x.agree("with another password")
	}
	x.hosts[1-first].serve(now)
	x.agree("both upgraded")
	x.hosts[first].Must(x.t, "NetworkDriver.DeleteNetwork", `{"NetworkID":"`+routedNet+`"}`)
	x.hosts[first].serve(before)
	x.agree("one gone back")
	if sent, missed := lost(); missed > 0 || sent == 0 {
		x.t.Errorf("of %d datagrams %d got no answer", sent, missed)
	}
}
