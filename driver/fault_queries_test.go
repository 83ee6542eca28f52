package driver

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/lease"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/tiertest"
)

// In fault_test.go, changes fail. Here, queries fail: for weft's objects in the kernel, the host's network, and the
// contents of the stores.

// questions counts the queries and records their kinds.
type questions struct {
	mu    sync.Mutex
	count int
	at    int // the number of the one that fails, from 1; 0 means none
	fired bool
	asked map[string]int // how often each kind was the one that failed
}

func (q *questions) arm(at int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.count, q.at, q.fired = 0, at, false
}

// disarm reports whether the query was made.
func (q *questions) disarm() (fired bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.at = 0
	return q.fired
}

// fail returns an error for the query that is to fail, else nil.
func (q *questions) fail(kind string) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.count++; q.count != q.at {
		return nil
	}
	q.fired = true
	q.asked[kind]++
	return fmt.Errorf("ask for %s: %w", kind, errFault)
}

type askedStore struct {
	faultyStore
	q *questions
}

func (s askedStore) List(ctx context.Context, prefix string) ([]store.Record, error) {
	if err := s.q.fail("List"); err != nil {
		return nil, err
	}
	return s.faultyStore.List(ctx, prefix)
}

func (s askedStore) Get(ctx context.Context, key string) (store.Record, error) {
	if err := s.q.fail("Get"); err != nil {
		return store.Record{}, err
	}
	return s.faultyStore.Get(ctx, key)
}

type askedKernel struct {
	*fakeKernel
	q *questions
}

func (k askedKernel) Owned(ctx context.Context) (datapath.State, error) {
	if err := k.q.fail("Owned"); err != nil {
		return datapath.State{}, err
	}
	return k.fakeKernel.Owned(ctx)
}

func (k askedKernel) LiftGuard(ctx context.Context, needed func() (v4, v6 bool)) error {
	if err := k.q.fail("LiftGuard"); err != nil {
		return err
	}
	return k.fakeKernel.LiftGuard(ctx, needed)
}

type askedHost struct {
	*fakeHost
	q *questions
}

func (h askedHost) DefaultRoute(ctx context.Context) (string, int, error) {
	if err := h.q.fail("DefaultRoute"); err != nil {
		return "", 0, err
	}
	return h.fakeHost.DefaultRoute(ctx)
}

func (h askedHost) Link(ctx context.Context, name string) (datapath.LinkFacts, bool, error) {
	if err := h.q.fail("Link"); err != nil {
		return datapath.LinkFacts{}, false, err
	}
	return h.fakeHost.Link(ctx, name)
}

func (h askedHost) Addressed(ctx context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error) {
	if err := h.q.fail("Addressed"); err != nil {
		return nil, err
	}
	return h.fakeHost.Addressed(ctx, in...)
}

func (h askedHost) Routers(ctx context.Context, link string) ([]netip.Addr, error) {
	if err := h.q.fail("Routers"); err != nil {
		return nil, err
	}
	return h.fakeHost.Routers(ctx, link)
}

func (h askedHost) Probe(ctx context.Context, link string, a netip.Addr) (datapath.MAC, bool, error) {
	if err := h.q.fail("Probe"); err != nil {
		return datapath.MAC{}, false, err
	}
	return h.fakeHost.Probe(ctx, link, a)
}

func (h askedHost) Present(link string) (bool, error) {
	if err := h.q.fail("Present"); err != nil {
		return false, err
	}
	return h.fakeHost.Present(link)
}

func (h askedHost) WaitMACFree(ctx context.Context, link string) error {
	if err := h.q.fail("WaitMACFree"); err != nil {
		return err
	}
	return h.fakeHost.WaitMACFree(ctx, link)
}

// askStories returns the scenarios of fault_test.go and those that query the host most. The short form has two.
func askStories() map[string]story {
	all := maps.Clone(stories)
	all["existing bridge"] = story{acts: existingActs, between: stories["bridge"].between}
	all["overlay"] = story{acts: spanningActs, between: stories["bridge"].between}
	if !tiertest.All() {
		return map[string]story{"bridge": all["bridge"], "macvlan, host access": all["macvlan, host access"]}
	}
	return all
}

var existingActs = retold(bridgeActs, "CreateNetwork", createDual(`{"bridge":"br0"}`))
var spanningActs = retold(bridgeActs, "CreateNetwork", createDual(`{"mode":"overlay"}`))

// retold returns a scenario with a different request body for one method.
func retold(acts []act, method, body string) []act {
	acts = slices.Clone(acts)
	for i := range acts {
		if acts[i].method == method {
			acts[i].body = body
		}
	}
	return acts
}

// askedRig is a rig whose queries can fail. It has everything that the scenarios need.
type askedRig struct {
	*rig
	q    *questions
	conf Config // of the last start
}

func newAskedRig(t *testing.T, q *questions) *askedRig {
	t.Helper()
	r := &askedRig{q: q}
	cluster := newFakeCluster()
	q.disarm()
	ready := false
	r.rig = newMemoryRig(t, func(c *Config) {
		if !ready { // before the first start
			h := c.Host.(*fakeHost)
			h.bridge("br0", "10.1.0.1/24", "fd00:1::1/64")
			h.routers["br0"] = []netip.Addr{netip.MustParseAddr("10.1.0.254")}
			h.addressed = map[string][]netip.Prefix{"lo": {netip.MustParsePrefix("127.0.0.1/8")}}
			ready = true
		}
		cluster.configure(c)
		c.Networks = askedStore{c.Networks.(faultyStore), q}
		c.Endpoints = askedStore{c.Endpoints.(faultyStore), q}
		c.Kernel = askedKernel{c.Kernel.(*fakeKernel), q}
		c.Host = askedHost{c.Host.(*fakeHost), q}
		c.DHCPSettings = func(_ string, p netip.Prefix, a netip.Addr) (lease.Settings, bool) {
			return lease.Settings{MTU: 1400, Routes: []record.Route{{Destination: netip.MustParsePrefix("10.9.0.0/16"), NextHop: netip.MustParseAddr("10.1.0.254")}}}, a.Is4()
		}
		r.conf = *c
	})
	t.Cleanup(func() { q.disarm() }) // before the rig's own cleanup
	return r
}

// eachQuestion calls f for each k with the k-th query failing, until there is no k-th query. It returns the number of
// queries.
func eachQuestion(t *testing.T, q *questions, f func(k int) (fired bool)) (count int) {
	t.Helper()
	for k := 1; ; k++ {
		fired := f(k)
		q.disarm()
		if !fired {
			return k - 1
		}
		if t.Failed() {
			t.Fatalf("at question %d", k)
		}
	}
}

// TestFailEveryQuestion makes each query of each call fail once. The call may succeed without the result. If it fails,
// it leaves everything unchanged, and succeeds when the engine repeats it.
func TestFailEveryQuestion(t *testing.T) {
	t.Parallel()
	q := &questions{asked: map[string]int{}}
	calls := 0
	for name, s := range askStories() {
		t.Run(name, func(t *testing.T) {
			for i, c := range s.acts {
				calls += eachQuestion(t, q, func(k int) bool {
					r := newAskedRig(t, q)
					r.play(s, s.acts[:i])
					fired := r.askFailing(k, func() error {
						_, err := r.call(c.method, c.body)
						return err
					})
					s.between(r.rig, c.method)
					r.idle()
					r.play(s, s.acts[i+1:])
					r.idle()
					r.empty()
					return fired
				})
			}
		})
	}
	t.Logf("%d questions failed: %v", calls, q.asked)
	for _, kind := range []string{"Link", "Routers", "Addressed", "DefaultRoute", "Probe", "Present"} {
		if q.asked[kind] == 0 {
			t.Errorf("no call asked for %s", kind)
		}
	}
}

// askFailing calls f with its k-th query failing, and calls it again if it fails.
func (r *askedRig) askFailing(k int, f func() error) (fired bool) {
	r.t.Helper()
	r.drain()
	before, records := r.kernel.text(), strings.Join(r.records(), " ")
	r.q.arm(k)
	err := f()
	fired = r.q.disarm()
	if err == nil {
		return fired
	}
	if !fired {
		r.t.Error("no question failed, and yet:", err)
	}
	if after := r.kernel.text(); trim(after) != trim(before) {
		r.t.Errorf("the call failed and left\n%s\nwhere there was\n%s", after, before)
	}
	if after := strings.Join(r.records(), " "); after != records {
		r.t.Errorf("the call failed and left the records %s where there were %s", after, records)
	}
	r.idle()
	if err := f(); err != nil {
		r.t.Error("again:", err)
	}
	return fired
}

// TestFailRareQuestions is TestFailEveryQuestion for queries that are made only after an earlier error, or for a user's
// command.
func TestFailRareQuestions(t *testing.T) {
	macvlan := createDual(`{"mode":"macvlan","parent":"eth0"}`)
	one := createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")
	two := createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64")
	call := func(method, body string) func(r *askedRig) error {
		return func(r *askedRig) error {
			_, err := r.call(method, body)
			return err
		}
	}
	for name, tt := range map[string]struct {
		before func(r *askedRig)
		call   func(r *askedRig) error
		kinds  map[string]int
	}{
		"an address of an endpoint that was never joined": {func(r *askedRig) {
			r.must("CreateNetwork", createDual(""))
			r.must("CreateEndpoint", one)
			r.restart()
		}, call("CreateEndpoint", two), map[string]int{"Addressed": 1, "Owned": 1}},
		"a network again after a restart": {func(r *askedRig) {
			r.must("CreateNetwork", macvlan)
			r.restart()
		}, call("CreateNetwork", macvlan), map[string]int{"Link": 1, "Routers": 1}},
		"a parent that the host chooses": {func(r *askedRig) {
			r.host.addressed = map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("10.1.0.10/24")}}
		}, call("CreateNetwork", createDual(`{"mode":"macvlan","parent":"auto"}`)), map[string]int{"DefaultRoute": 1, "Addressed": 1, "Link": 2, "Routers": 1}},
		"a sub-interface that is not back yet": {func(r *askedRig) {
			r.must("CreateNetwork", macvlan)
			r.must("CreateEndpoint", one)
			r.must("Join", joinBody(net1, ep1))
			r.host.away = map[string]bool{child1: true}
			r.must("Leave", ids(net1, ep1))
			r.must("DeleteEndpoint", ids(net1, ep1))
		}, call("CreateEndpoint", one), map[string]int{"Link": 1, "WaitMACFree": 1}},
		"weft network forget": {func(r *askedRig) {
			r.must("CreateNetwork", createDual(""))
		}, func(r *askedRig) error {
			_, _, err := r.d.Forget(r.t.Context(), net1)
			return err
		}, map[string]int{"Owned": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			q := &questions{asked: map[string]int{}}
			eachQuestion(t, q, func(k int) bool {
				r := newAskedRig(t, q)
				tt.before(r)
				return r.askFailing(k, func() error { return tt.call(r) })
			})
			if diff := cmp.Diff(tt.kinds, q.asked); diff != "" {
				t.Error("not the questions that were expected:", diff)
			}
		})
	}
}
