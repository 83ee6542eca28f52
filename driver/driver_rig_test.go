package driver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/driver/internal/egressswitch"
	"github.com/weftnet/weft/driver/internal/lastgroups"
	"github.com/weftnet/weft/driver/internal/portmove"
	"github.com/weftnet/weft/driver/internal/savedports"
	"github.com/weftnet/weft/driver/internal/storedpolicy"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// rig is a driver behind the real plugin protocol, with real stores and a fake kernel (but see newMemoryRig). After
// every test, and after one more restart, a reconciliation must have nothing to do.
type rig struct {
	t       *testing.T
	d       *Driver
	ipam    *ipamAnswers // ipam has the answers that d gets. Each start replaces it.
	kernel  *fakeKernel
	host    *fakeHost
	cluster *fakeCluster // cluster is set by newSpanningRig.
	faults  *faults
	clock   *fakeClock
	log     *logtest.Hook
	logger  *logrus.Logger

	change    func(*testConfig)
	nets, eps records
	inMemory  bool // inMemory is set by newMemoryRig.
	send      func(method, body string) (string, error)
	stop      func()

	// endSweep makes Sweep complete its work and return. If slow is set, Sweep does nothing until the test calls drain.
	endSweep func()
	slow     bool
}

func newRig(t *testing.T) *rig {
	t.Helper()
	return newRigWith(t, func(*testConfig) {})
}

// newRigWith lets the caller change the driver's configuration at each start.
func newRigWith(t *testing.T, change func(*testConfig)) *rig {
	t.Helper()
	dir := t.TempDir()
	r := &rig{t: t, change: change, nets: openStore(t, filepath.Join(dir, "weft.db")), eps: openStore(t, filepath.Join(dir, "run.db"))}
	r.boot()
	return r
}

// newMemoryRig is newRigWith for exhaustive fault tests, which need thousands of rigs. Its stores are maps, and its
// calls reach the protocol's handlers without a socket.
func newMemoryRig(t *testing.T, change func(*testConfig)) *rig {
	t.Helper()
	r := &rig{t: t, change: change, nets: newMemoryStore(), eps: newMemoryStore(), inMemory: true}
	r.boot()
	return r
}

// boot creates the host and starts the first driver.
func (r *rig) boot() {
	r.t.Helper()
	r.faults = &faults{}
	r.kernel = newFakeKernel(r.faults)
	r.clock = &fakeClock{at: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	r.host = newFakeHost(r.kernel, 1450)
	r.host.card(datapath.LinkFacts{Name: "eth0", Up: true, MTU: 1500, MAC: datapath.MAC{2, 0, 0, 0, 0, 1},
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.10/24"), netip.MustParsePrefix("fd00:1::10/64")}})
	r.logger, r.log = logtest.NewNullLogger()
	r.start()
	r.t.Cleanup(func() {
		r.faults.disarm()
		r.idle()
		r.restart()
		r.idle()
		r.stop()
	})
}

func openStore(tb testing.TB, path string) *store.Bolt {
	tb.Helper()
	b, err := store.Open(path, store.Options{NoSync: true})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := b.Close(); err != nil {
			tb.Error(err)
		}
	})
	return b
}

func (r *rig) start() {
	r.t.Helper()
	conf := withFakes(Config{
		Networks: faultyStore{r.nets, r.faults}, Endpoints: faultyStore{r.eps, r.faults}, Kernel: r.kernel,
		Backends: allBackends(),
		Host:     r.host,
		Log:      r.logger,
	})
	r.change(&conf)
	r.ipam = conf.ipamAnswers
	d, err := conf.newDriver()
	if err != nil {
		r.t.Fatal(err)
	}
	d.now, d.started = r.clock.now, r.clock.now()
	r.d = d

	m := plugin.New(plugin.Config{Log: quiet(), Timeout: waittest.Timeout})
	m.Constant(plugin.PathNetworkCapabilities, Capabilities(false))
	d.Register(m)
	disconnect := r.connect(m)
	r.stop = func() {
		if !r.slow { // A rig with r.slow set stops without completing its pending deletions.
			r.endSweep()
		}
		disconnect()
	}
	err = d.Recover(context.Background())
	m.Ready(err)
	if err != nil {
		r.t.Error("recover:", err)
	}
	r.sweep()
}

// connect makes the rig send its calls to m.
func (r *rig) connect(m *plugin.Mux) (disconnect func()) {
	r.t.Helper()
	if r.inMemory {
		r.send = func(method, body string) (string, error) {
			var answer json.RawMessage
			err := m.Call(context.Background(), "/NetworkDriver."+method, json.RawMessage(body), &answer)
			return string(answer), err
		}
		return func() {}
	}
	path := filepath.Join(r.t.TempDir(), "w.sock")
	l, err := plugin.Listen(path)
	if err != nil {
		r.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- m.Serve(ctx, l) }()
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}}}
	r.send = func(method, body string) (string, error) { return post(client, method, body) }
	return func() {
		client.CloseIdleConnections()
		cancel()
		if err := <-done; err != nil {
			r.t.Error(err)
		}
	}
}

// sweep starts Sweep like the daemon.
func (r *rig) sweep() {
	d := r.d
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	sweep := func() { ended <- d.Sweep(ctx) }
	r.endSweep = func() {
		cancel()
		if r.slow {
			sweep()
		}
		if err := <-ended; err != nil {
			r.t.Error(err)
		}
	}
	if r.slow {
		d.sweeping.Store(true)
		return
	}
	go sweep()
	awaitSweep(r.t, d)
}

// awaitSweep waits until Sweep has started.
func awaitSweep(t *testing.T, d *Driver) {
	t.Helper()
	runtime.Gosched() // Yielding to Sweep usually avoids the first sleep of the polling loop.
	waittest.Until(t, "Sweep begins", d.sweeping.Load)
}

// drain waits until the endpoints queued for Sweep are deleted.
func (r *rig) drain() {
	r.endSweep()
	r.sweep()
}

func allBackends() map[string]mode.Backend {
	return map[string]mode.Backend{
		"bridge": mode.Bridge{}, "routed": mode.Routed{}, "macvlan": mode.Parent{Kind: "macvlan"},
		"ipvlan": mode.Parent{Kind: "ipvlan"},
	}
}

func quiet() logrus.FieldLogger {
	l := logrus.New()
	l.SetOutput(io.Discard)
	return l
}

// restart kills the process and starts another.
func (r *rig) restart() {
	r.t.Helper()
	r.stop()
	r.kernel.die()
	r.start()
}

// call posts a body and returns the response, or the error that the engine shows.
func (r *rig) call(method, body string) (string, error) {
	if method == follow { // The cluster, not the engine, calls Follow.
		return "", r.follow(body != "")
	}
	if method == expose {
		r.host.addressed = nil // Expose would refuse a subnet that the host's interface is in.
		return "", r.d.Expose(r.t.Context(), net1, prefixes(strings.Fields(body)...))
	}
	if method == addPorts || method == removePorts {
		return "", r.changePorts(method, body)
	}
	return r.send(method, body)
}

// post makes a call by HTTP.
func post(client *http.Client, method, body string) (string, error) {
	resp, err := client.Post("http://plugin/NetworkDriver."+method, "", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusOK {
		var e struct{ Err string }
		if err := json.Unmarshal(b, &e); err != nil || e.Err == "" {
			return "", fmt.Errorf("undecodable answer %d %s", resp.StatusCode, b)
		}
		return "", errors.New(e.Err)
	}
	return string(bytes.TrimSpace(b)), nil
}

// must makes a call that must succeed, and returns the response.
func (r *rig) must(method, body string) string {
	r.t.Helper()
	answer, err := r.call(method, body)
	if err != nil {
		r.t.Fatalf("%s %s: %v", method, body, err)
	}
	return answer
}

// refused makes a call that must fail with a one-line error that contains each of the words.
func (r *rig) refused(method, body string, words ...string) {
	r.t.Helper()
	answer, err := r.call(method, body)
	if err == nil {
		r.t.Fatalf("%s %s: succeeded with %s", method, body, answer)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			r.t.Errorf("%s: error %q does not say %q", method, err, w)
		}
	}
	if strings.Contains(err.Error(), "\n") {
		r.t.Errorf("%s: error is more than one line: %q", method, err)
	}
}

func (r *rig) reconcile() []string {
	r.t.Helper()
	lines, err := r.d.Reconcile(r.t.Context())
	if err != nil {
		r.t.Error("reconcile:", err)
	}
	return lines
}

// idle checks the invariant: after requests, there is nothing to repair.
func (r *rig) idle() {
	r.t.Helper()
	r.drain()
	before := r.kernel.text()
	lines, err := r.d.Reconcile(context.Background())
	if err != nil {
		r.t.Error("reconcile:", err)
	}
	if len(lines) > 0 {
		r.t.Errorf("reconcile changed:\n%s\nin\n%s", strings.Join(lines, "\n"), before)
	}
	if after := r.kernel.text(); after != before {
		r.t.Errorf("reconcile changed the kernel from\n%s\nto\n%s", before, after)
	}
	r.synced()
}

// synced checks that the stores have exactly the records in memory.
func (r *rig) synced() {
	r.t.Helper()
	want, err := r.d.savedPorts.Records()
	if err != nil {
		r.t.Fatal(err)
	}
	text := func(v any) string {
		b, err := json.Marshal(v)
		if err != nil {
			r.t.Fatal(err)
		}
		return string(b)
	}
	r.d.mu.Lock()
	for _, n := range r.d.networks {
		want[record.NetworkKey(n.rec.ID)] = text(n.rec)
		if n.antispoof != "" {
			want[antispoofPrefix+n.rec.ID] = string(n.antispoof)
		}
		if n.egressSwitch.Version != 0 {
			want[egressswitch.Prefix+n.id] = text(n.egressSwitch)
		}
		if n.poolUser.Load() {
			want[poolUserPrefix+n.id] = "true"
		}
		if n.requiresOwnDNS.Load() {
			want[ownDNSPrefix+n.id] = "true"
		}
		if first := n.firstPolicy.Load(); first != nil {
			want[firstPolicyPrefix+n.id] = text(*first)
		}
		if n.router.Version != 0 {
			want[routerPrefix+n.id] = text(n.router)
		}
		if n.markedOnLink.Load() {
			want[onLinkPrefix+n.id] = onLinkValue
		}
		for _, e := range n.endpoints {
			want[record.EndpointKey(n.rec.ID, e.rec.ID)] = text(e.rec)
			if e.gateway.IsValid() {
				want[gatewayKeyLocked(e)] = text(e.gateway)
			}
			if len(e.closedPorts) > 0 {
				want[closedPortsKeyLocked(e)] = text(portmove.Closed{Version: store.RecordVersion, Ports: e.closedPorts})
			}
		}
	}
	r.d.mu.Unlock()
	got := map[string]string{}
	for _, s := range []records{r.nets, r.eps} {
		list, err := s.List(context.Background(), "")
		if err != nil {
			r.t.Fatal(err)
		}
		for _, rec := range list {
			if !strings.HasPrefix(rec.Key, lastgroups.Prefix) && !strings.HasPrefix(rec.Key, storedpolicy.Prefix) {
				got[rec.Key] = string(rec.Value)
			}
		}
	}
	if !maps.Equal(want, got) {
		r.t.Errorf("memory and stores differ:\n%s", cmp.Diff(want, got))
	}
}

// empty checks that no object and no record is left, except the ports, groups and policies that outlive their network.
func (r *rig) empty() {
	r.t.Helper()
	r.drain()
	t := strings.ReplaceAll(strings.ReplaceAll(r.kernel.text(), "sysctl net.ipv4.ip_forward=1\n", ""), "sysctl net.ipv6.conf.all.forwarding=1\n", "")
	if t != "" {
		r.t.Errorf("left in the kernel:\n%s", t)
	}
	list := slices.DeleteFunc(r.records(), func(key string) bool {
		return strings.HasPrefix(key, record.RemovedNetworkPortsPrefix) || strings.HasPrefix(key, savedports.GrantsPrefix) ||
			strings.HasPrefix(key, lastgroups.Prefix) || strings.HasPrefix(key, storedpolicy.Prefix)
	})
	if len(list) > 0 {
		r.t.Errorf("left in the stores: %s", strings.Join(list, ", "))
	}
	s, err := r.d.Status(r.t.Context())
	if err != nil || len(s.Networks)+len(s.Endpoints) > 0 {
		r.t.Errorf("left in memory: %+v, %v", s, err)
	}
}

// records returns the keys in both stores.
func (r *rig) records() (keys []string) {
	r.t.Helper()
	for _, s := range []records{r.nets, r.eps} {
		list, err := s.List(context.Background(), "")
		if err != nil {
			r.t.Fatal(err)
		}
		for _, rec := range list {
			keys = append(keys, rec.Key)
		}
	}
	return keys
}

// warned counts the log's warnings that contain text.
func (r *rig) warned(text string) (count int) {
	for _, e := range r.log.AllEntries() {
		if e.Level.String() == "warning" && strings.Contains(e.Message, text) {
			count++
		}
	}
	return count
}

// These IDs have the form of the engine's IDs.
const (
	net1 = "1a2b3c4d5e6f708192a3b4c5d6e7f8091a2b3c4d5e6f708192a3b4c5d6e7f809"
	net2 = "2a2b3c4d5e6f708192a3b4c5d6e7f8091a2b3c4d5e6f708192a3b4c5d6e7f809"
	net3 = "3a2b3c4d5e6f708192a3b4c5d6e7f8091a2b3c4d5e6f708192a3b4c5d6e7f809"
	swm1 = "n3rbq4trs8vhx1y0kgm2dpc5w" // swm1 is the ID of a swarm network.
	ep1  = "e11111111111708192a3b4c5d6e7f8091a2b3c4d5e6f708192a3b4c5d6e7f809"
	ep2  = "e22222222222708192a3b4c5d6e7f8091a2b3c4d5e6f708192a3b4c5d6e7f809"
	ep3  = "e33333333333708192a3b4c5d6e7f8091a2b3c4d5e6f708192a3b4c5d6e7f809"

	veth1  = "wfve11111111111"
	child1 = "wfce11111111111"
)

// createNetwork returns the body of CreateNetwork that Docker 28.5 sends. The options are given in JSON.
func createNetwork(id, pool, options string) string {
	p := strings.TrimSuffix(pool, "0/24")
	if options == "" {
		options = "{}"
	}
	return fmt.Sprintf(`{"NetworkID":%q,"Options":{"com.docker.network.enable_ipv4":true,"com.docker.network.enable_ipv6":false,`+
		`"com.docker.network.generic":%s},"IPv4Data":[{"AddressSpace":"local","Pool":%q,"Gateway":"%s1/24"}],"IPv6Data":[]}`, id, options, pool, p)
}

// createDual returns the body of CreateNetwork for net1 with IPv4 and IPv6.
func createDual(options string) string {
	if options == "" {
		options = "{}"
	}
	return fmt.Sprintf(`{"NetworkID":%q,"Options":{"com.docker.network.enable_ipv4":true,"com.docker.network.enable_ipv6":true,`+
		`"com.docker.network.generic":%s},"IPv4Data":[{"AddressSpace":"local","Pool":"10.1.0.0/24","Gateway":"10.1.0.1/24","AuxAddresses":{}}],`+
		`"IPv6Data":[{"AddressSpace":"local","Pool":"fd00:1::/64","Gateway":"fd00:1::1/64","AuxAddresses":{}}]}`, net1, options)
}

func createEndpoint(network, endpoint, addr, addr6 string) string {
	return fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"AddressIPv6":%q,"MacAddress":""},`+
		`"Options":{"com.docker.network.endpoint.exposedports":[],"com.docker.network.portmap":[]}}`,
		network, endpoint, addr, addr6)
}

func ids(network, endpoint string) string {
	return fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, network, endpoint)
}

func joinBody(network, endpoint string) string {
	return fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/var/run/docker/netns/0123456789ab",`+
		`"Options":{"com.docker.network.endpoint.exposedports":[],"com.docker.network.portmap":[]}}`, network, endpoint)
}

// joinAlone returns the body of Join for an endpoint in its own container. joinBody puts all endpoints in one
// container.
func joinAlone(network, endpoint string) string {
	return strings.Replace(joinBody(network, endpoint), "0123456789ab", endpoint, 1)
}

// program returns the body of ProgramExternalConnectivity with the given port bindings.
func program(network, endpoint string, bindings ...string) string {
	return fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Options":{"com.docker.network.endpoint.exposedports":[],"com.docker.network.portmap":[%s]}}`,
		network, endpoint, strings.Join(bindings, ","))
}

func binding(proto int, port uint16, hostIP string, first, last uint16) string {
	return fmt.Sprintf(`{"Proto":%d,"IP":"","Port":%d,"HostIP":%q,"HostPort":%d,"HostPortEnd":%d}`, proto, port, hostIP, first, last)
}
