package ipam

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus"
	"pgregory.net/rapid"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/drivertest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

const blue16 = "space=blue,10.44.0.0/16"

// openEtcd opens an etcd store below a key prefix. Its call timeout is long enough for a busy machine.
func openEtcd(tb testing.TB, endpoints, prefix string) *store.Etcd {
	tb.Helper()
	return openStore(tb, store.EtcdConfig{Endpoints: endpoints, Prefix: prefix, CallTime: waittest.Timeout})
}

func openStore(tb testing.TB, c store.EtcdConfig) *store.Etcd {
	tb.Helper()
	log := logrus.New()
	log.SetOutput(waittest.Output(tb))
	c.Log = log
	e, err := store.OpenEtcd(c)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = e.Close() })
	return e
}

// newHost returns a test host that belongs to a cluster. Its request timeout is long enough for a busy machine.
func newHost(tb testing.TB, name string, s cluster) *testHost {
	tb.Helper()
	return newLimitedHost(tb, name, s, waittest.Timeout)
}

// newLimitedHost is newHost with a timeout for requests to the cluster; 0 selects the default.
func newLimitedHost(tb testing.TB, name string, s cluster, limit time.Duration) *testHost {
	tb.Helper()
	h := &testHost{
		tb: tb, path: filepath.Join(tb.TempDir(), "weft.db"), held: map[netip.Prefix][]string{}, name: name, shared: s,
		wrap: func(r recordStore) recordStore { return r }, limit: limit,
	}
	h.start()
	tb.Cleanup(func() {
		h.stop()
		_ = h.bolt.Close()
	})
	return h
}

// newHosts returns hosts named alpha, beta and gamma on one etcd.
func newHosts(tb testing.TB, n int) (*etcdtest.Cluster, []*testHost) {
	tb.Helper()
	c := etcdtest.Start(tb, etcdtest.Config{})
	var all []*testHost
	for _, name := range []string{"alpha", "beta", "gamma"}[:n] {
		all = append(all, newHost(tb, name, openEtcd(tb, c.Endpoints, "")))
	}
	return c, all
}

// expect runs script lines of the form "HOST: CALL -> RESULT" and checks the results.
func expect(t *testing.T, all []*testHost, script string) {
	t.Helper()
	for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
		call, want, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		name, call, _ := strings.Cut(call, ": ")
		h := all[slices.IndexFunc(all, func(h *testHost) bool { return h.name == name })]
		long := func(s string) string { return strings.ReplaceAll(s, "BLUE", blue16) }
		if call == "restart" {
			h.restart()
		} else if got := h.do(long(call)); !matches(got, long(want)) {
			t.Errorf("%s\n got %s\nwant %s", line, got, long(want))
		}
	}
}

// inEtcd returns the keys of all records in the cluster store.
func inEtcd(tb testing.TB, s etcdclaims.Store) []string {
	tb.Helper()
	var list []store.Record
	waittest.For(tb, "list the records", func() (err error) { // List fails during a leader election
		list, err = s.List(tb.Context(), "")
		return err
	})
	var keys []string
	for _, r := range list {
		keys = append(keys, r.Key)
	}
	return keys
}

func TestSharedSpaceCoordinatesHosts(t *testing.T) {
	t.Parallel()
	scripts := map[string]string{
		"a network on three hosts": `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: gw BLUE -> 10.44.0.1/16
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: gw BLUE -> 10.44.0.1/16
			alpha: addr BLUE -> 10.44.0.2/16
			beta: addr BLUE -> 10.44.0.3/16
			gamma: pool local 10.44.0.0/16 sub 10.44.7.0/24 space=blue -> BLUE,10.44.7.0/24
			gamma: gw BLUE,10.44.7.0/24 -> 10.44.0.1/16
			gamma: addr BLUE,10.44.7.0/24 -> 10.44.7.0/16
			beta: addr BLUE 10.44.0.2 -> error: address 10.44.0.2 of pool 10.44.0.0/16 is held by host alpha: …
			beta: addr BLUE 10.44.7.0 -> error: …is held by host gamma…
			beta: addr BLUE 10.44.0.1 -> error: …is the gateway…
			beta: addr BLUE 10.44.0.3 -> error: …is in use…
			beta: free BLUE 10.44.0.2 -> ok
			beta: free BLUE 10.44.0.1 -> ok
			gamma: addr BLUE,10.44.7.0/24 10.44.0.2 -> error: …is held by host alpha…
			alpha: free BLUE 10.44.0.2 -> ok
			gamma: addr BLUE,10.44.7.0/24 10.44.0.2 -> 10.44.0.2/16
			alpha: unpool BLUE -> ok
			beta: gw BLUE -> 10.44.0.1/16
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: gw BLUE 10.44.0.1 -> 10.44.0.1/16
			beta: addr BLUE 10.44.0.1 -> error: …is the gateway…
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok
			gamma: unpool BLUE,10.44.7.0/24 -> ok`,
		"what the hosts have to agree on": `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: gw BLUE 10.44.0.254 -> 10.44.0.254/16
			beta: pool local 10.44.0.0/24 space=blue -> error: subnet 10.44.0.0/24 overlaps 10.44.0.0/16, which host alpha has in space blue; set the same subnet on every host, or choose another space
			beta: pool local 10.44.0.0/24 space=red -> space=red,10.44.0.0/24
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: gw BLUE 10.44.0.1 -> error: gateway 10.44.0.1 of pool 10.44.0.0/16 in space blue: host alpha has set 10.44.0.254; set the same on every host, or none
			beta: gw BLUE -> 10.44.0.254/16
			alpha: pool local 10.44.0.0/16 space=blue -> error: subnet 10.44.0.0/16 is in use…
			alpha: pool local 10.44.0.0/16 sub 10.44.1.0/24 space=blue -> error: subnet 10.44.0.0/16 is in use, and a host can have only one network with it in space blue, whatever the ranges; choose another subnet, or remove the network that has it
			gamma: pool local 4 space=blue -> error: ipam option space=blue: no subnet given…--subnet…
			gamma: pool local 0.0.0.0/24 space=blue -> error: …--subnet…
			gamma: pool global 10.44.0.0/16 space=blue -> error: …swarm…
			gamma: pool local 10.44.0.0/16 space=a,b -> error: ipam option space=a,b: not the name of a space…
			gamma: pool local 10.44.0.0/16 space= -> error: …not the name of a space…
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok
			beta: unpool space=red,10.44.0.0/24 -> ok`,
		"exhaustion": `
			alpha: pool local 10.44.0.0/29 space=blue -> space=blue,10.44.0.0/29
			beta: pool local 10.44.0.0/29 space=blue -> space=blue,10.44.0.0/29
			alpha: gw space=blue,10.44.0.0/29 -> 10.44.0.1/29
			alpha: addr space=blue,10.44.0.0/29 -> 10.44.0.2/29
			alpha: addr space=blue,10.44.0.0/29 -> 10.44.0.3/29
			alpha: addr space=blue,10.44.0.0/29 -> 10.44.0.4/29
			beta: addr space=blue,10.44.0.0/29 -> 10.44.0.5/29
			beta: addr space=blue,10.44.0.0/29 -> 10.44.0.6/29
			beta: addr space=blue,10.44.0.0/29 -> error: no free address left in pool 10.44.0.0/29: 6 of 6 are in use; remove a container, or create the network with a larger --subnet
			alpha: free space=blue,10.44.0.0/29 10.44.0.3 -> ok
			beta: addr space=blue,10.44.0.0/29 -> 10.44.0.3/29
			alpha: unpool space=blue,10.44.0.0/29 -> ok
			beta: unpool space=blue,10.44.0.0/29 -> ok`,
		"restarts": `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: gw BLUE -> 10.44.0.1/16
			alpha: addr BLUE 10.44.0.9 -> 10.44.0.9/16
			alpha: addr BLUE -> 10.44.0.2/16
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: addr BLUE 10.44.1.1 -> 10.44.1.1/16
			alpha: restart
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: gw BLUE -> 10.44.0.1/16
			alpha: addr BLUE 10.44.0.9 -> 10.44.0.9/16
			alpha: addr BLUE 10.44.0.9 -> error: …is in use…
			alpha: addr BLUE 10.44.1.1 -> error: …is held by host beta…
			alpha: addr BLUE -> 10.44.0.3/16
			beta: restart
			beta: free BLUE 10.44.1.1 -> ok
			beta: free BLUE 10.44.1.1 -> ok
			alpha: addr BLUE 10.44.1.1 -> 10.44.1.1/16
			beta: unpool BLUE -> ok
			beta: unpool BLUE -> ok
			alpha: restart
			alpha: unpool BLUE -> ok`,
		"IPv6, and a pool that the engine knows and we do not": `
			alpha: addr space=blue,fd44::/64 -> fd44::1/64
			beta: addr space=blue,fd44::/64 -> fd44::2/64
			beta: addr space=blue,fd44::/64 fd44::1 -> error: …fd44::1…is held by host alpha…
			gamma: free space=blue,fd44::/64 fd44::1 -> ok
			gamma: unpool space=blue,fd44::/64 -> ok
			alpha: unpool space=blue,fd44::/64 -> ok
			beta: unpool space=blue,fd44::/64 -> ok`,
	}
	onBothStores(t, scripts, expect)
}

// The nodes of a swarm share the pool of a network that each node creates from its own configuration (--scope swarm
// --config-from). After a crash, the engine requests the pool again, and new addresses for the tasks, without having
// released any.
func TestSharedPoolServesNodeLocalSwarmNetwork(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: gw BLUE -> 10.44.0.1/16`)
	for _, h := range all {
		h.hold("10.44.0.0/16", swarmID)
	}
	expect(t, all, `
		alpha: addr BLUE -> 10.44.0.2/16
		beta: addr BLUE -> 10.44.0.3/16
		alpha: restart
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		alpha: addr BLUE -> 10.44.0.4/16
		beta: addr BLUE -> 10.44.0.5/16
		alpha: addr BLUE 10.44.0.3 -> error: …is held by host beta…
		alpha: unpool BLUE -> ok
		beta: unpool BLUE -> ok`)
	nothingLeft(t, all)
}

func TestSharedSpaceWithoutEtcdFailsWithAdvice(t *testing.T) {
	h := newTestHost(t)
	for _, l := range []string{"pool local 10.44.0.0/16 space=blue", "addr " + blue16} {
		if got := h.do(l); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, "set STORE=etcd://host:2379") {
			t.Errorf("%s: %s", l, got)
		}
	}
}

func TestSharedStatusCountsAddressesOfAllHosts(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 sub 10.44.1.0/24 space=blue -> BLUE,10.44.1.0/24
		alpha: gw BLUE,10.44.1.0/24 -> 10.44.0.1/16
		alpha: addr BLUE,10.44.1.0/24 -> 10.44.1.0/16
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: addr BLUE -> 10.44.0.2/16
		beta: addr BLUE -> 10.44.0.3/16`)
	want := poolstatus.Pool{
		ID: blue16 + ",10.44.1.0/24", Space: "blue", Pool: "10.44.0.0/16", SubPool: "10.44.1.0/24", Size: "259", Used: 1, UsedByAll: 4, Gateway: "10.44.0.1",
	}
	for range 2 { // the status is the same after a restart
		waittest.Until(t, "what beta has", func() bool {
			s := all[0].Status(t.Context())
			return len(s.Pools) == 1 && cmp.Diff(want, s.Pools[0]) == ""
		})
		all[0].restart()
	}
}

func TestForcedReleaseFreesAddressOfDeadHost(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: addr BLUE 10.44.0.9 for db -> 10.44.0.9/16`)
	waittest.Until(t, "what beta has", func() bool { return all[0].Status(t.Context()).Pools[0].UsedByAll == 1 })
	all[1].stop()
	all[1].stop = func() {}
	o := Order{Do: "release", Space: "blue", Address: netip.MustParseAddr("10.44.0.9")}
	_, err := all[0].Execute(t.Context(), o)
	if err == nil || !strings.Contains(err.Error(), "is held by host beta; if that host will never return, repeat with --force") {
		t.Error(err)
	}
	o.Force = true
	if done, err := all[0].Execute(t.Context(), o); err != nil || done != "address 10.44.0.9 of pool 10.44.0.0/16 is free; it was held by host beta" {
		t.Error(done, err)
	}
	waittest.Until(t, "that it is free", func() bool { return all[0].Status(t.Context()).Pools[0].UsedByAll == 0 })
	expect(t, all, `
		alpha: addr BLUE -> 10.44.0.1/16
		alpha: addr BLUE for db -> 10.44.0.9/16`)
}

func TestSharedConcurrentRequestsGetDistinctAddresses(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 3)
	var mu sync.Mutex
	owner := map[string]string{}
	var wg sync.WaitGroup
	for _, h := range all {
		wg.Go(func() { // the hosts also request their gateways concurrently
			h.do("pool local 10.44.0.0/22 space=blue")
			if got := h.do("gw space=blue,10.44.0.0/22"); got != "10.44.0.1/22" {
				t.Errorf("gateway on %s: %s", h.name, got)
			}
		})
	}
	wg.Wait()
	for _, h := range all {
		for c := range 6 {
			wg.Go(func() {
				const id = "space=blue,10.44.0.0/22"
				for n := range tiertest.Size(t, 40, 8) {
					line := "addr " + id
					if n%4 == 0 {
						line = fmt.Sprintf("addr %s 10.44.3.%d", id, n+1)
					}
					a := h.do(line)
					if strings.HasPrefix(a, "error") {
						if n%4 != 0 || !strings.Contains(a, "is held by") && !strings.Contains(a, "in use") {
							t.Errorf("%s: %s: %s", h.name, line, a)
						}
						continue
					}
					mu.Lock()
					if o, ok := owner[a]; ok {
						t.Errorf("%s given to %s and %s", a, o, h.name)
					}
					owner[a] = fmt.Sprint(h.name, c)
					if n%2 == 0 {
						delete(owner, a)
					}
					mu.Unlock()
					if n%2 == 0 {
						if got := h.do("free " + id + " " + strings.Split(a, "/")[0]); got != "ok" {
							t.Errorf("free %s: %s", a, got)
						}
					}
				}
			})
		}
	}
	wg.Wait()
	list, err := all[0].shared.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	// Explicitly requested addresses leave a record after their release; do not count those.
	list = slices.DeleteFunc(list, func(r store.Record) bool { return etcdclaims.Decode(r).Kind == allocator.Bound })
	if n := len(list); n != len(owner)+2 { // the two extra records are the pool table and the gateway
		t.Errorf("%d records in etcd for %d addresses", n, len(owner))
	}
	for _, h := range all {
		want := uint64(len(owner) + 1)
		waittest.Until(t, "what is known on "+h.name, func() bool { return h.Status(t.Context()).Pools[0].UsedByAll == want })
	}
	for _, h := range all {
		h.unpool(t, "space=blue,10.44.0.0/22")
	}
	if left := inEtcd(t, all[0].shared); len(left) > 0 {
		t.Errorf("left in etcd: %v", left)
	}
}

// Hosts that request a gateway at the same time end up with the same gateway, even if the users gave different ones.
func TestConcurrentHostsAgreeOnOneGateway(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 3)
	for n := range tiertest.Size(t, 20, 6) {
		id := fmt.Sprintf("space=blue,10.%d.0.0/24", n)
		answers := make([]string, 3)
		var wg sync.WaitGroup
		for i, h := range all {
			wg.Go(func() {
				h.do(fmt.Sprintf("pool local 10.%d.0.0/24 space=blue", n))
				want := ""
				if i == n%3 {
					want = fmt.Sprintf(" 10.%d.0.254", n)
				}
				answers[i] = h.do("gw " + id + want)
			})
		}
		wg.Wait()
		good := slices.DeleteFunc(slices.Clone(answers), func(a string) bool { return strings.Contains(a, "set the same on every host") })
		if len(good) < 2 || len(slices.Compact(good)) != 1 || strings.HasPrefix(good[0], "error") {
			t.Errorf("round %d: %q", n, answers)
		}
		for _, h := range all {
			h.do("unpool " + id)
		}
		if left := inEtcd(t, all[0].shared); len(left) > 0 {
			t.Fatalf("round %d: left in etcd: %v", n, left)
		}
	}
}

// proxy sits between a host and etcd, and can be cut: traffic then hangs without an error.
type proxy struct {
	at  string
	mu  sync.Mutex
	cut bool
	all []net.Conn
}

func newProxy(tb testing.TB, endpoints string) *proxy {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	p := &proxy{at: l.Addr().String()}
	tb.Cleanup(func() {
		_ = l.Close()
		p.set(false)
	})
	to := strings.TrimPrefix(endpoints, "etcd://")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			d, err := net.Dial("tcp", to)
			if err != nil {
				_ = c.Close()
				continue
			}
			p.mu.Lock()
			p.all = append(p.all, c, d)
			p.mu.Unlock()
			go p.copy(c, d)
			go p.copy(d, c)
		}
	}()
	return p
}

func (p *proxy) copy(to, from net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			_ = to.Close()
			return
		}
		p.mu.Lock()
		cut := p.cut
		p.mu.Unlock()
		if cut {
			_, _ = io.Copy(io.Discard, from) // drop all traffic until the connection is closed
			return
		}
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

// set cuts the connections, or lets new ones through.
func (p *proxy) set(cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = cut
	if !cut {
		for _, c := range p.all {
			_ = c.Close()
		}
		p.all = nil
	}
}

// A host that cannot reach etcd reports an error, keeps its addresses, and finishes its releases when etcd is back,
// even after a restart.
func TestHostCutOffFromEtcdFinishesReleasesLater(t *testing.T) {
	tiertest.OnlyAll(t, "waits for four calls to etcd to time out")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	p := newProxy(t, c.Endpoints)
	alpha := newLimitedHost(t, "alpha", openStore(t, store.EtcdConfig{Endpoints: "etcd://" + p.at}), 0)
	all := []*testHost{alpha, newHost(t, "beta", openEtcd(t, c.Endpoints, ""))}
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		alpha: addr BLUE -> 10.44.0.2/16
		alpha: addr BLUE -> 10.44.0.3/16
		alpha: addr BLUE -> 10.44.0.4/16
		beta: pool local 10.44.0.0/16 space=blue -> BLUE`)
	p.set(true)
	fails := func(line, want string) {
		t.Helper()
		if got := all[0].do(line); !matches(got, want) {
			t.Errorf("%s: %s", line, got)
		}
	}
	var wg sync.WaitGroup
	for _, l := range []string{"addr " + blue16, "addr " + blue16 + " 10.44.0.77", "free " + blue16 + " 10.44.0.2"} {
		wg.Go(func() { fails(l, "error: …etcd at…does not answer…") })
	}
	wg.Wait()
	expect(t, all, `
		beta: addr BLUE 10.44.0.2 -> error: …is held by host alpha…
		beta: addr BLUE 10.44.0.3 -> error: …is held by host alpha…`)
	all[0].restart() // etcd is still unreachable
	fails("free "+blue16+" 10.44.0.3", "error: …etcd at…")
	fails("addr "+blue16, "error: address in pool 10.44.0.0/16 of space blue: …etcd at…")
	p.set(false)
	for _, a := range []string{"10.44.0.2", "10.44.0.3"} {
		waittest.Until(t, "the release of "+a, func() bool { return all[1].do("addr "+blue16+" "+a) == a+"/16" })
	}
	expect(t, all, `
		beta: addr BLUE 10.44.0.4 -> error: …is held by host alpha…
		alpha: addr BLUE 10.44.0.2 -> error: …is held by host beta…
		alpha: addr BLUE 10.44.0.99 -> 10.44.0.99/16`)
	waittest.Until(t, "no release is owed", func() bool {
		left, err := all[0].bolt.List(t.Context(), "ipam/release/")
		return err == nil && len(left) == 0
	})
	// The network is deleted while etcd is unreachable, and the plugin is restarted.
	p.set(true)
	fails("unpool "+blue16, "error: …etcd at…")
	all[0].restart()
	p.set(false)
	waittest.Until(t, "the release of the pool", func() bool {
		return len(all[0].Status(t.Context()).Pools) == 0 && !strings.Contains(fmt.Sprint(inEtcd(t, all[1].shared)), "10.44.0.99")
	})
	if got := all[1].do("unpool " + blue16); got != "ok" {
		t.Error(got)
	}
	if left := inEtcd(t, all[1].shared); len(left) > 0 {
		t.Errorf("left in etcd: %v", left)
	}
}

// unpool releases a host's only pool with a single call, as the engine does, and waits until the pool is gone. With
// many records on a busy machine, the call times out and the host finishes in the background.
func (h *testHost) unpool(t *testing.T, id string) {
	t.Helper()
	if got := h.do("unpool " + id); got != "ok" && !strings.Contains(got, "does not answer") && !strings.Contains(got, "deadline exceeded") {
		t.Fatal(got)
	}
	waittest.Until(t, h.name+" has no pool", func() bool { return len(h.Status(t.Context()).Pools) == 0 })
}

// slowRemove is a cluster's store that takes 100 ms longer to delete a record.
type slowRemove struct{ cluster }

func (s slowRemove) Remove(ctx context.Context, r store.Record) error {
	time.Sleep(100 * time.Millisecond)
	return s.cluster.Remove(ctx, r)
}

func TestPoolReleaseFinishesAfterEngineTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newLimitedHost(t, "alpha", slowRemove{newMemoryCluster()}, 0)
		h.do("pool local 10.44.0.0/16 space=blue")
		for range (sharedTime + time.Second) / (100 * time.Millisecond) {
			if got := h.do("addr " + blue16); strings.HasPrefix(got, "error") {
				t.Fatal(got)
			}
		}
		h.unpool(t, blue16)
		if left := inEtcd(t, h.shared); len(left) > 0 {
			t.Errorf("%d left in etcd", len(left))
		}
	})
}

func TestSharedRequestsSurviveEtcdLeaderFailure(t *testing.T) {
	tiertest.OnlyAll(t, "waits for elections of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 3})
	var all []*testHost
	for _, name := range []string{"alpha", "beta"} {
		h := newLimitedHost(t, name, openStore(t, store.EtcdConfig{Endpoints: c.Endpoints}), 0)
		waittest.Until(t, name+" has the pool", func() bool { return h.do("pool local 10.44.0.0/16 space=blue") == blue16 })
		all = append(all, h)
	}
	var mu sync.Mutex
	owner := map[string]string{}
	failed := 0
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for _, h := range all {
		for range 4 {
			wg.Go(func() {
				for ctx.Err() == nil {
					a := h.do("addr " + blue16)
					mu.Lock()
					if strings.HasPrefix(a, "error") {
						failed++
					} else if o, ok := owner[a]; ok {
						t.Errorf("%s given to %s and %s", a, o, h.name)
					} else {
						owner[a] = h.name
					}
					mu.Unlock()
				}
			})
		}
	}
	assigned := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(owner)
	}
	awaitMore := func(when string) {
		want := assigned() + 100
		waittest.Until(t, "100 addresses "+when, func() bool { return assigned() >= want })
	}
	awaitMore("at first")
	leader := c.Leader()
	c.Kill(leader)
	awaitMore("without the old leader")
	c.Start(leader)
	c.Wait()
	awaitMore("after its return")
	stop()
	wg.Wait()
	t.Logf("%d addresses, %d requests failed", len(owner), failed)
	waittest.Until(t, "as many records as addresses", func() bool { return len(inEtcd(t, all[0].shared)) == len(owner)+1 })
	for _, h := range all {
		h.unpool(t, blue16)
	}
	waittest.Until(t, "nothing is left in etcd", func() bool { return len(inEtcd(t, all[0].shared)) == 0 })
}

// faultyCluster is a cluster store in which the test chooses the outcome of one call.
type faultyCluster struct {
	cluster
	n  atomic.Int64
	at int64 // index of the call that fails; -1 for none
	// mode is a fault mode of the type faulty, "late once", or "late", which delays this write and all following ones
	// until land is called.
	mode string

	mu      sync.Mutex
	late    []func()
	dead    bool
	removed func() // removed runs after a Remove, before the caller of Remove continues
}

func (s *faultyCluster) call(do func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.n.Add(1) - 1
	if s.dead {
		return errDisk
	}
	if n != s.at {
		s.mu.Unlock()
		defer s.mu.Lock()
		return do()
	}
	s.dead = strings.HasPrefix(s.mode, "crash")
	switch s.mode {
	case "fail", "question", "crash before":
		return errDisk
	case "late", "late once":
		s.late = append(s.late, func() { _ = do() })
		if s.mode == "late" {
			s.at = n + 1
		}
	case "uncertain after", "crash after":
		_ = do()
	}
	return fmt.Errorf("%w: %w", store.ErrUncertain, errDisk)
}

// failsReads reports whether the injected fault applies to reads instead of writes.
func (s *faultyCluster) failsReads() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mode == "question"
}

func (s *faultyCluster) List(ctx context.Context, prefix string) (out []store.Record, err error) {
	if !s.failsReads() {
		return s.cluster.List(ctx, prefix)
	}
	err = s.call(func() error { out, err = s.cluster.List(ctx, prefix); return err })
	return out, err
}

func (s *faultyCluster) Get(ctx context.Context, key string) (out store.Record, err error) {
	if !s.failsReads() {
		return s.cluster.Get(ctx, key)
	}
	err = s.call(func() error { out, err = s.cluster.Get(ctx, key); return err })
	return out, err
}

func (s *faultyCluster) Put(ctx context.Context, r store.Record) (out store.Record, err error) {
	if s.failsReads() {
		return s.cluster.Put(context.WithoutCancel(ctx), r)
	}
	err = s.call(func() error { out, err = s.cluster.Put(context.WithoutCancel(ctx), r); return err })
	return out, err
}

func (s *faultyCluster) Remove(ctx context.Context, r store.Record) error {
	if s.failsReads() {
		return s.cluster.Remove(context.WithoutCancel(ctx), r)
	}
	err := s.call(func() error { return s.cluster.Remove(context.WithoutCancel(ctx), r) })
	s.mu.Lock()
	removed := s.removed
	s.removed = nil
	s.mu.Unlock()
	if removed != nil {
		removed()
	}
	return err
}

// failNext makes the next call fail.
func (s *faultyCluster) failNext(mode string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mode, s.at = mode, s.n.Load()
}

func (s *faultyCluster) died() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dead
}

// clearFaults stops the injection of faults.
func (s *faultyCluster) clearFaults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at, s.dead = -1, false
}

// land applies the delayed writes.
func (s *faultyCluster) land() {
	s.mu.Lock()
	late := s.late
	s.late = nil
	s.mu.Unlock()
	for _, do := range late {
		do()
	}
}

// Whichever write or read fails, in whichever way, no granted address goes to the other host, and no record is left in
// the end.
func TestSharedPoolSurvivesEveryEtcdFault(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"fail", "uncertain before", "uncertain after", "crash before", "crash after", "question"} {
		at := int64(0)
		for ; ; at += tiertest.Size[int64](t, 1, 3) {
			reached := false
			synctest.Test(t, func(t *testing.T) { reached = failWriteOnce(t, mode, at) })
			if !reached {
				break
			}
		}
		t.Logf("%s: ended at call %d", mode, at)
		if at < 8 {
			t.Errorf("%s: the scenario makes only %d calls", mode, at)
		}
	}
}

// failWriteOnce plays the scenario once, and reports whether it got as far as the call that fails.
func failWriteOnce(t *testing.T, mode string, at int64) (reached bool) {
	t.Helper()
	m := newMemoryCluster()
	s := &faultyCluster{cluster: m, at: at, mode: mode}
	alpha, beta := newLimitedHost(t, "alpha", s, 0), newLimitedHost(t, "beta", m, 0)
	got := map[string]string{}
	hit := false
	for _, l := range []string{
		"pool local 10.44.0.0/24 space=blue", "gw ID", "addr ID", "addr ID 10.44.0.9", "addr ID", "free ID 10.44.0.9",
		"addr ID 10.44.0.8 for db", "free ID 10.44.0.8", "addr ID for db", "free ID 10.44.0.8", "unpool ID",
	} {
		if l == "unpool ID" { // before releasing the pool, check what the other host sees
			beta.do("pool local 10.44.0.0/24 space=blue")
			if a := beta.do("addr space=blue,10.44.0.0/24 for db"); !hit && a != "10.44.0.8/24" || got[a] != "" {
				t.Errorf("%s at %d: db has %s on the other host", mode, at, a)
			}
			if gw := beta.do("gw space=blue,10.44.0.0/24"); gw != "10.44.0.1/24" {
				t.Errorf("%s at %d: gateway %s", mode, at, gw)
			}
			for a, by := range got {
				a, _, _ := strings.Cut(a, "/")
				if by != "gw ID" {
					if refused := beta.do("addr space=blue,10.44.0.0/24 " + a); !strings.Contains(refused, "alpha") {
						t.Errorf("%s at %d: %s of alpha, asked for by beta: %s", mode, at, a, refused)
					}
				}
			}
		}
		l = strings.ReplaceAll(l, "ID", "space=blue,10.44.0.0/24")
		a := alpha.do(l)
		if strings.HasPrefix(a, "error") {
			if hit {
				t.Errorf("%s at %d: %s: %s", mode, at, l, a)
			}
			hit = true
			dead := s.died()
			s.clearFaults()
			if dead {
				alpha.restart()
			}
			if !strings.HasPrefix(l, "free") && !strings.HasPrefix(l, "unpool") {
				a = alpha.do(l)
			}
		}
		if f, ok := strings.CutPrefix(l, "free space=blue,10.44.0.0/24 "); ok {
			delete(got, f+"/24") // the engine never repeats a release
		}
		if l == "addr space=blue,10.44.0.0/24 for db" && !hit && a != "10.44.0.8/24" {
			t.Errorf("%s at %d: db has %s, had 10.44.0.8", mode, at, a)
		}
		if strings.Contains(a, "/24") && !strings.HasPrefix(l, "pool") {
			if by, ok := got[a]; ok && !strings.HasPrefix(l, "gw") {
				t.Errorf("%s at %d: %s given for %s and %s", mode, at, a, by, l)
			}
			got[a] = strings.ReplaceAll(l, "space=blue,10.44.0.0/24", "ID")
		}
	}
	reached = s.n.Load() > at
	s.clearFaults()
	waittest.Until(t, "alpha is out", func() bool { return len(alpha.Status(t.Context()).Pools) == 0 })
	beta.do("unpool space=blue,10.44.0.0/24")
	waittest.Until(t, fmt.Sprintf("%s at %d: nothing is left in etcd", mode, at), func() bool { return len(inEtcd(t, beta.shared)) == 0 })
	waittest.For(t, fmt.Sprintf("%s at %d: nothing is left on disk", mode, at), func() error {
		left, err := alpha.left()
		if len(left) > 0 {
			return fmt.Errorf("%s is", left[0].Key)
		}
		return err
	})
	return reached
}

// A write with an unknown outcome reaches etcd after all later calls.
func TestDelayedEtcdWritesAreCleanedUp(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	s := &faultyCluster{cluster: all[0].shared, at: -1, mode: "late"}
	alpha, beta := newHost(t, "gamma", s), all[1]
	const red16 = "space=red,10.44.0.0/16"
	blue, _ := space.Parse(blue16)
	red, _ := space.Parse(red16)
	for _, h := range []*testHost{alpha, beta} {
		h.do("pool local 10.44.0.0/16 space=blue")
	}
	// short returns a context that ends sooner than an engine call would: just after the first write and its retry were
	// sent.
	short := func(t *testing.T) context.Context {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			_ = waittest.Poll(func() error { // if Poll times out, the request's error reveals that
				s.mu.Lock()
				defer s.mu.Unlock()
				if len(s.late) < 2 && ctx.Err() == nil {
					return errors.New("no retry yet")
				}
				return nil
			})
		}()
		return ctx
	}
	address := func(t *testing.T, a string) {
		t.Helper()
		ctx := short(t)
		_, _, err := alpha.requestAddress(ctx, addressRequest{id: blue, want: netip.MustParseAddr(a), kind: allocator.Explicit})
		if !errors.Is(err, store.ErrUncertain) {
			t.Fatal(err)
		}
		s.clearFaults()
	}
	reference := func(t *testing.T) {
		t.Helper()
		ctx := short(t)
		if _, err := alpha.requestPool(ctx, options.Request{ID: red}); !errors.Is(err, store.ErrUncertain) {
			t.Fatal(err)
		}
		s.clearFaults()
		waittest.Until(t, "the pool is released", func() bool { return alpha.pool(red.Pool) == nil })
	}
	must := func(t *testing.T, h *testHost, line, want string) {
		t.Helper()
		if got := h.do(line); got != want {
			t.Fatalf("%s: %s, want %s", line, got, want)
		}
	}
	gone := func(t *testing.T, a string) {
		t.Helper()
		s.land()
		waittest.Until(t, "what landed is gone", func() bool { return beta.do("addr "+blue16+" "+a) == a+"/16" })
	}
	redGone := func(t *testing.T) {
		t.Helper()
		waittest.Until(t, "what landed is gone", func() bool { return !strings.Contains(fmt.Sprint(inEtcd(t, s)), "space/red") })
	}

	t.Run("address", func(t *testing.T) {
		s.failNext("late")
		address(t, "10.44.0.7")
		waittest.Until(t, "the address is free again", func() bool { return !alpha.pool(blue.Pool).has("10.44.0.7") })
		gone(t, "10.44.0.7")
	})
	t.Run("address, repeated and released", func(t *testing.T) {
		s.failNext("late once")
		must(t, alpha, "addr "+blue16+" 10.44.0.8", "10.44.0.8/16")
		must(t, alpha, "free "+blue16+" 10.44.0.8", "ok")
		gone(t, "10.44.0.8")
	})
	t.Run("reference", func(t *testing.T) {
		s.failNext("late")
		reference(t)
		s.land()
		redGone(t)
	})
	t.Run("reference, repeated and released", func(t *testing.T) {
		s.failNext("late once")
		must(t, alpha, "pool local 10.44.0.0/16 space=red", red16)
		must(t, alpha, "unpool "+red16, "ok")
		s.land()
		redGone(t)
	})
	t.Run("reference, again when it is just given up", func(t *testing.T) {
		s.failNext("late")
		reference(t)
		done := make(chan struct{})
		s.mu.Lock()
		late := s.late
		s.late = nil
		s.removed = func() {
			defer close(done)
			late[1]()
			time.Sleep(200 * time.Millisecond) // delay the response, so that the watch event arrives first
		}
		s.mu.Unlock()
		late[0]()
		<-done
		redGone(t)
	})
	t.Run("address of a pool that was released", func(t *testing.T) {
		s.failNext("late")
		address(t, "10.44.0.9")
		must(t, alpha, "unpool "+blue16, "ok")
		gone(t, "10.44.0.9")
	})
}

func (p *pool) has(a string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Taken(netip.MustParseAddr(a))
}

// When etcd loses records, hosts rewrite the addresses of their containers before another host gets them.
func TestHostsRewriteRecordsThatEtcdLost(t *testing.T) {
	t.Parallel()
	c, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		alpha: addr BLUE -> 10.44.0.2/16
		alpha: addr BLUE 10.44.0.9 for db -> 10.44.0.9/16
		alpha: reserve blue 10.44.0.8 web -> address 10.44.0.8…`)
	before := inEtcd(t, all[0].shared)
	if _, err := c.Client().Delete(t.Context(), "/weft/v1/space/blue/addr/10.44.0.0/16/10.44.0.9"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().Delete(t.Context(), "/weft/v1/space/blue/pools"); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "all is there again", func() bool { return cmp.Diff(before, inEtcd(t, all[0].shared)) == "" })
	expect(t, all, `
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: free BLUE 10.44.0.9 -> ok`)
	all[1].knowsNames("db 10.44.0.9 -, web 10.44.0.8 -") // wait until the event of the release has arrived too
	expect(t, all, `
		beta: unpool BLUE -> ok
		alpha: unpool BLUE -> ok`)
	if left := inEtcd(t, all[0].shared); len(left) > 0 {
		t.Errorf("left in etcd: %v", left)
	}
}

// round adapts one iteration of rapid to testing.TB, so that the test helpers work inside its testing/synctest bubble.
type round struct {
	testing.TB
	r *rapid.T
}

func (r round) Context() context.Context          { return r.r.Context() }
func (r round) Cleanup(f func())                  { r.r.Cleanup(f) }
func (r round) Error(args ...any)                 { r.r.Error(args...) }
func (r round) Fatal(args ...any)                 { r.r.Fatal(args...) }
func (r round) Fatalf(format string, args ...any) { r.r.Fatalf(format, args...) }

// Three hosts make random calls and sometimes crash in the middle of a write. The result is compared with a model.
func TestSharedSpaceMatchesModelUnderCrashes(t *testing.T) {
	t.Parallel()
	check := func(r *rapid.T) {
		t, m := round{t, r}, newMemoryCluster()
		// The smaller pool is often full, and the larger one seldom.
		subnet := netip.MustParsePrefix(rapid.SampledFrom([]string{"10.44.0.0/29", "10.44.0.0/28"}).Draw(r, "subnet"))
		size := 1<<(32-subnet.Bits()) - 2
		id, _ := space.Parse("space=blue," + subnet.String())
		var all []*testHost
		var shakes []*faultyCluster
		for _, name := range []string{"alpha", "beta", "gamma"} {
			s := &faultyCluster{cluster: m, at: -1}
			h := newLimitedHost(t, name, s, 0)
			if got := h.do("pool local " + subnet.String() + " space=blue"); got != id.String() {
				r.Fatal(got)
			}
			all, shakes = append(all, h), append(shakes, s)
		}
		owner := map[netip.Addr]int{}
		bound := map[string]netip.Addr{} // the map holds only the name bindings that are certain
		doubtful := map[string]bool{"": true}
		clear := true // clear is true while no crash has stranded an address
		host := rapid.IntRange(0, 2)
		address := rapid.Custom(func(r *rapid.T) netip.Addr {
			return netip.AddrFrom4([4]byte{10, 44, 0, byte(rapid.IntRange(1, size).Draw(r, "address"))})
		})
		ask := func(r *rapid.T, want netip.Addr) {
			n := host.Draw(r, "host")
			crash := rapid.SampledFrom([]string{"", "", "", "", "uncertain before", "uncertain after", "crash before", "crash after"}).Draw(r, "fault")
			s := shakes[n]
			if crash != "" {
				s.failNext(crash)
			}
			k := allocator.Auto
			if want.IsValid() {
				k = allocator.Explicit
			}
			name := rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(r, "name")
			binding := bound[name]
			if binding.IsValid() { // wait for the binding's event, because a host without it would assign another address
				waittest.Until(t, all[n].name+" knows of "+name, func() bool {
					p := all[n].pool(id.Pool)
					if p == nil {
						return false // the host was just restarted
					}
					p.mu.Lock()
					defer p.mu.Unlock()
					return p.Named(name).Address == binding
				})
			}
			_, second := owner[binding]
			allUsedOnce := m.addressesEverClaimed() == size // until then, weft chooses no address that is bound to a name
			a, _, err := all[n].requestAddress(t.Context(), addressRequest{id: id, want: want, kind: k, name: name})
			if err != nil && crash != "" { // the write may have reached the store, and may be undone later
				doubtful[name] = true
				delete(bound, name)
			}
			// The uncertain write may have been for an address that is bound to another name. The host then does not
			// know who has that address, even if its next attempt has succeeded with another one.
			for other, b := range bound {
				_, held := owner[b]
				if crash != "" && other != name && !held && (b == want || !want.IsValid() && allUsedOnce) {
					doubtful[other] = true
					delete(bound, other)
				}
			}
			if s.died() {
				clear = false
				s.clearFaults()
				all[n].restart()
			}
			s.clearFaults()
			_, taken := owner[want]
			switch {
			case err == nil && want.IsValid() && a.Addr() != want:
				r.Fatalf("asked for %s, got %s", want, a)
			case err == nil:
				if by, ok := owner[a.Addr()]; ok {
					r.Fatalf("%s given to %d, which %d has", a, n, by)
				}
				if binding.IsValid() && !second && !want.IsValid() && clear && a.Addr() != binding {
					r.Fatalf("%s on %d: %s, and %s is kept for it", name, n, a, binding)
				}
				owner[a.Addr()] = n
				maps.DeleteFunc(bound, func(_ string, b netip.Addr) bool { return b == a.Addr() })
				if !doubtful[name] && !second {
					bound[name] = a.Addr()
				}
			case clear && want.IsValid() && !taken, clear && !want.IsValid() && len(owner) < size:
				r.Fatalf("%v on %d: refused: %v", want, n, err)
			}
		}
		r.Repeat(map[string]func(*rapid.T){
			"next":    func(r *rapid.T) { ask(r, netip.Addr{}) },
			"address": func(r *rapid.T) { ask(r, address.Draw(r, "want")) },
			"release": func(r *rapid.T) {
				n, a := host.Draw(r, "host"), address.Draw(r, "which")
				if err := all[n].releaseAddress(t.Context(), id, a); err != nil {
					r.Fatal(err)
				}
				if by, ok := owner[a]; ok && by == n {
					delete(owner, a)
				}
			},
			"restart": func(r *rapid.T) { all[host.Draw(r, "host")].restart() },
			"": func(r *rapid.T) {
				held, err := etcdclaims.NewClient("", "", shakes[0], nil).Held(t.Context(), id.Pool)
				if err != nil {
					r.Fatal(err)
				}
				used := 0
				for _, h := range held {
					if h.Kind != allocator.Bound {
						used++
					}
				}
				for a, n := range owner {
					if got := held[a].Name; got != all[n].name {
						r.Fatalf("%s is that of %s in etcd, not of %s", a, got, all[n].name)
					}
				}
				if clear && used != len(owner) {
					r.Fatalf("%d records for %d addresses", used, len(owner))
				}
				for name, a := range bound {
					if got := held[a].Owner; got != name {
						r.Fatalf("%s is kept for %q in etcd, not for %s", a, got, name)
					}
				}
			},
		})
	}
	checkProperty(t, func(r *rapid.T) { rapid.SyncTest(r, check) })
}

// A host that does not know yet that a container uses its address again does not remove the binding of the container's
// name.
func TestStaleHostDoesNotRemoveBindingInUse(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		alpha: addr BLUE for db -> 10.44.0.2/16
		alpha: free BLUE 10.44.0.2 -> ok`)
	id, _ := space.Parse(blue16)
	binding, beta := allocator.Binding{Name: "db", Address: netip.MustParseAddr("10.44.0.2")}, all[1].IPAM.shared
	h, err := beta.Get(t.Context(), id.Pool, binding.Address)
	if err != nil || h.Owner != "db" {
		t.Fatal(h, err)
	}
	binding.Released = h.Released
	expect(t, all, `alpha: addr BLUE for db -> 10.44.0.2/16`)
	if err := beta.RemoveName(t.Context(), id.Pool, binding); err != nil {
		t.Error(err)
	}
	if h, err := beta.Get(t.Context(), id.Pool, binding.Address); err != nil || h.Owner != "db" {
		t.Errorf("kept for %q, %v", h.Owner, err)
	}
}

// A host does not know yet that a named container uses its address again. Another container with that name, which
// requests an explicit address there, does not get the name's binding.
func TestStaleHostDoesNotTakeOverBindingInUse(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		alpha: addr BLUE for db -> 10.44.0.2/16
		alpha: free BLUE 10.44.0.2 -> ok`)
	id, _ := space.Parse(blue16)
	waittest.Until(t, "beta knows that the address is kept", func() bool {
		p := all[1].pool(id.Pool)
		p.mu.Lock()
		defer p.mu.Unlock()
		return !p.Named("db").Released.IsZero()
	})
	all[1].stop() // beta receives no more events
	all[1].stop = func() {}
	expect(t, all, `
		alpha: addr BLUE for db -> 10.44.0.2/16
		beta: addr BLUE 10.44.0.9 for db -> 10.44.0.9/16`)
	for a, want := range map[string]bool{"10.44.0.2": true, "10.44.0.9": false} {
		h, err := all[0].IPAM.shared.Get(t.Context(), id.Pool, netip.MustParseAddr(a))
		if err != nil || (h.Owner == "db") != want {
			t.Errorf("%s is kept for %q, %v", a, h.Owner, err)
		}
	}
}

// Fields that a later weft version has added to the records in etcd survive this version's writes.
func TestUnknownFieldsInEtcdRecordsArePreserved(t *testing.T) {
	t.Parallel()
	c, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: addr BLUE for web -> 10.44.0.1/16`)
	s := openEtcd(t, c.Endpoints, "")
	change := func(key, old, now string) {
		t.Helper()
		r, err := s.Get(t.Context(), key)
		if err != nil || !strings.Contains(string(r.Value), old) {
			t.Fatalf("%s: %s, %v: want %s in it", key, r.Value, err, old)
		}
		r.Value = []byte(strings.Replace(string(r.Value), old, now, 1))
		if _, err := s.Put(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	const pools, web = "space/blue/pools", "space/blue/addr/10.44.0.0/16/10.44.0.1"
	change(pools, `{"Version":1`, `{"Of":{"the":"space"},"Version":1`)
	change(pools, `"10.44.0.0/16":{`, `"10.44.0.0/16":{"Blocks":[1,18446744073709551615],`)
	change(pools, `"Name":"alpha"`, `"Name":"alpha","Zone":"north"`)
	change(web, `{"Version":1`, `{"Labels":["a"],"Version":1`)
	expect(t, all, `
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: gw BLUE -> 10.44.0.2/16
		alpha: free BLUE 10.44.0.1 -> ok`)
	for key, want := range map[string][]string{
		pools: {`"Of":{"the":"space"}`, `"Blocks":[1,18446744073709551615]`, `"Zone":"north"`, `"Name":"beta"`, `"Gateway":"10.44.0.2"`},
		web:   {`"Labels":["a"]`, `"Kind":"kept"`},
	} {
		r, err := s.Get(t.Context(), key)
		for _, w := range want {
			if err != nil || !strings.Contains(string(r.Value), w) {
				t.Errorf("%s has no %s: %s %v", key, w, r.Value, err)
			}
		}
	}
	// Fields that belong to a host are deleted with it.
	expect(t, all, `alpha: unpool BLUE -> ok`)
	if r, err := s.Get(t.Context(), pools); err != nil || strings.Contains(string(r.Value), "north") || !strings.Contains(string(r.Value), "Blocks") {
		t.Errorf("after alpha has left: %s %v", r.Value, err)
	}
	expect(t, all, `beta: unpool BLUE -> ok`)
}

// FuzzClaims sends a host events about arbitrary claims, and then requests their addresses.
func FuzzClaims(f *testing.F) {
	for _, s := range []string{
		`{"Version":1,"Kind":"kept","Released":"2026-01-01T00:00:00Z"}`,
		`{"Version":1,"Kind":"kept","Owner":"web","Released":"2026-01-01T00:00:00Z"}`,
		`{"Version":1,"Kind":"gateway","Host":"beta"}`,
		`{"Version":1,"Kind":"auto","Host":"alpha","Owner":"web"}`,
		`{"Version":2}`, `[]`, ``,
	} {
		f.Add([]byte(s), []byte(`{"Version":1,"Pools":{"10.44.0.0/30":{"Hosts":{"alpha":{"Name":"alpha"}}}}}`))
	}
	f.Fuzz(func(t *testing.T, claim, pools []byte) {
		i, err := New(Config{Store: new(store.Bolt), Driver: drivertest.New(drivertest.NoNetworks()), Host: func(context.Context) ([]netip.Prefix, error) { return nil, nil }, HostID: "alpha", Log: nullLog()})
		if err != nil {
			t.Fatal(err)
		}
		k := space.Pool{Space: "space=blue", Prefix: netip.MustParsePrefix("10.44.0.0/30")}
		p := i.newPool(poolconfig.New(space.ID{Pool: k}, options.Pool{}))
		i.pools[k] = p
		for n, key := range []string{"space/blue/addr/10.44.0.0/30/10.44.0.1", "space/blue/addr/10.44.0.0/30/10.44.0.2", "space/blue/pools"} {
			value := claim
			if n == 2 {
				value = pools
			}
			for range 2 {
				i.event(store.Event{Key: key, Value: value, Rev: uint64(n + 1)})
			}
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.Expire(time.Now().Add(time.Hour * 24 * 365))
		for range 4 {
			_, _, _ = p.Oldest(addressRequest{id: space.ID{Pool: k}}.search())
		}
	})
}

// A machine was cloned, so two hosts have the same ID. Neither mistakes the other's claims for its own late writes. If
// a host deleted every unknown claim with its ID, those addresses would be assigned twice.
func TestClonedHostsDoNotDeleteEachOthersClaims(t *testing.T) {
	t.Parallel()
	c, all := newHosts(t, 1)
	all = append(all, newHost(t, all[0].name, openEtcd(t, c.Endpoints, "")))
	for _, h := range all {
		if got := h.do("pool local 10.44.0.0/16 space=blue"); got != blue16 {
			t.Fatal(got)
		}
	}
	seen := map[string]bool{}
	for i := range 10 {
		a := strings.TrimSuffix(all[i%2].do("addr "+blue16), "/16")
		if _, err := netip.ParseAddr(a); err != nil || seen[a] {
			t.Fatalf("the %dth address is %s, after %v", i+1, a, seen)
		}
		seen[a] = true
	}
	blue, _ := space.Parse(blue16)
	for a := range seen {
		for _, h := range all {
			waittest.Until(t, "each knows of "+a, func() bool { return h.pool(blue.Pool).has(a) })
		}
	}
	claims := 0
	for _, key := range inEtcd(t, all[0].shared) {
		if strings.Contains(key, "/addr/") {
			claims++
		}
	}
	if claims != len(seen) {
		t.Errorf("%d claims to %d addresses", claims, len(seen))
	}
}
