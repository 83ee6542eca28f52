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

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// The tests in driver_fault_test.go make changes fail. The tests in this file make queries fail: for weft's objects in the
// kernel, the host's network, and the contents of the stores.

// queryFaults counts the driver's queries, and makes one of them fail.
type queryFaults struct {
	mu     sync.Mutex
	count  int
	at     int // the number of the query that fails, counted from 1; 0 means that no query fails
	fired  bool
	failed map[string]int // failed counts how often a query of each kind was made to fail.
}

func (q *queryFaults) arm(at int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.count, q.at, q.fired = 0, at, false
}

// disarm cancels the injected fault, and reports whether the query that was to fail has been made.
func (q *queryFaults) disarm() (fired bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.at = 0
	return q.fired
}

// fail returns an error for the query that is to fail, else nil.
func (q *queryFaults) fail(kind string) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.count++
	if q.count != q.at {
		return nil
	}
	q.fired = true
	q.failed[kind]++
	return fmt.Errorf("ask for %s: %w", kind, errFault)
}

type queryFaultStore struct {
	faultyStore
	q *queryFaults
}

func (s queryFaultStore) List(ctx context.Context, prefix string) ([]store.Record, error) {
	if err := s.q.fail("List"); err != nil {
		return nil, err
	}
	return s.faultyStore.List(ctx, prefix)
}

func (s queryFaultStore) Get(ctx context.Context, key string) (store.Record, error) {
	if err := s.q.fail("Get"); err != nil {
		return store.Record{}, err
	}
	return s.faultyStore.Get(ctx, key)
}

type queryFaultKernel struct {
	*fakeKernel
	q *queryFaults
}

func (k queryFaultKernel) Owned(ctx context.Context) (datapath.State, error) {
	if err := k.q.fail("Owned"); err != nil {
		return datapath.State{}, err
	}
	return k.fakeKernel.Owned(ctx)
}

func (k queryFaultKernel) LiftGuard(ctx context.Context, needed func() (v4, v6 bool)) error {
	if err := k.q.fail("LiftGuard"); err != nil {
		return err
	}
	return k.fakeKernel.LiftGuard(ctx, needed)
}

type queryFaultHost struct {
	*fakeHost
	q *queryFaults
}

func (h queryFaultHost) DefaultRoute(ctx context.Context) (string, int, error) {
	if err := h.q.fail("DefaultRoute"); err != nil {
		return "", 0, err
	}
	return h.fakeHost.DefaultRoute(ctx)
}

func (h queryFaultHost) Link(ctx context.Context, name string) (datapath.LinkFacts, bool, error) {
	if err := h.q.fail("Link"); err != nil {
		return datapath.LinkFacts{}, false, err
	}
	return h.fakeHost.Link(ctx, name)
}

func (h queryFaultHost) Addressed(ctx context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error) {
	if err := h.q.fail("Addressed"); err != nil {
		return nil, err
	}
	return h.fakeHost.Addressed(ctx, in...)
}

func (h queryFaultHost) LANInterface(ctx context.Context, subnets ...netip.Prefix) (string, error) {
	if err := h.q.fail("LANInterface"); err != nil {
		return "", err
	}
	return h.fakeHost.LANInterface(ctx, subnets...)
}

func (h queryFaultHost) Routers(ctx context.Context, link string) ([]netip.Addr, error) {
	if err := h.q.fail("Routers"); err != nil {
		return nil, err
	}
	return h.fakeHost.Routers(ctx, link)
}

func (h queryFaultHost) Probe(ctx context.Context, link string, a netip.Addr) (datapath.MAC, bool, error) {
	if err := h.q.fail("Probe"); err != nil {
		return datapath.MAC{}, false, err
	}
	return h.fakeHost.Probe(ctx, link, a)
}

func (h queryFaultHost) Present(link string) (bool, error) {
	if err := h.q.fail("Present"); err != nil {
		return false, err
	}
	return h.fakeHost.Present(link)
}

func (h queryFaultHost) WaitMACFree(ctx context.Context, link string) error {
	if err := h.q.fail("WaitMACFree"); err != nil {
		return err
	}
	return h.fakeHost.WaitMACFree(ctx, link)
}

// queryScenarios returns the scenarios of driver_fault_test.go and those that query the host most. Unless the whole test suite
// runs, it returns only two.
func queryScenarios(t *testing.T) map[string]scenario {
	t.Helper()
	all := maps.Clone(scenarios)
	all["existing bridge"] = scenario{acts: existingActs, between: scenarios["bridge"].between}
	all["overlay"] = scenario{acts: spanningActs, between: scenarios["bridge"].between}
	if !tiertest.All(t) {
		return map[string]scenario{"bridge": all["bridge"], "macvlan, host access": all["macvlan, host access"]}
	}
	return all
}

var existingActs = withRequestBody(bridgeActs, "CreateNetwork", createDual(`{"bridge":"br0"}`))
var spanningActs = withRequestBody(bridgeActs, "CreateNetwork", createDual(`{"mode":"overlay"}`))

// withRequestBody returns a scenario with a different request body for one method.
func withRequestBody(acts []act, method, body string) []act {
	acts = slices.Clone(acts)
	for i := range acts {
		if acts[i].method == method {
			acts[i].body = body
		}
	}
	return acts
}

// queryFaultRig is a rig whose queries can fail. It has everything that the scenarios need.
type queryFaultRig struct {
	*rig
	q    *queryFaults
	conf testConfig // conf is the configuration of the driver's last start.
}

func newQueryFaultRig(t *testing.T, q *queryFaults) *queryFaultRig {
	t.Helper()
	r := &queryFaultRig{q: q}
	cluster := newFakeCluster()
	q.disarm()
	ready := false
	r.rig = newMemoryRig(t, func(c *testConfig) {
		if !ready { // Set up the host only once, before the driver's first start.
			h := c.Host.(*fakeHost)
			h.bridge("br0", "10.1.0.1/24", "fd00:1::1/64")
			h.routers["br0"] = []netip.Addr{netip.MustParseAddr("10.1.0.254")}
			h.addressed = map[string][]netip.Prefix{"lo": {netip.MustParsePrefix("127.0.0.1/8")}}
			ready = true
		}
		cluster.configure(c)
		c.Networks = queryFaultStore{c.Networks.(faultyStore), q}
		c.Endpoints = queryFaultStore{c.Endpoints.(faultyStore), q}
		c.Kernel = queryFaultKernel{c.Kernel.(*fakeKernel), q}
		c.Host = queryFaultHost{c.Host.(*fakeHost), q}
		c.DHCPSettings = func(_ string, p netip.Prefix, a netip.Addr) (allocation.DHCPSettings, bool) {
			return allocation.DHCPSettings{MTU: 1400, Routes: []allocation.Route{{Destination: netip.MustParsePrefix("10.9.0.0/16"),
				NextHop: netip.MustParseAddr("10.1.0.254")}}}, a.Is4()
		}
		r.conf = *c
	})
	t.Cleanup(func() { q.disarm() }) // This cleanup runs before the rig's own cleanup.
	return r
}

// eachQuery calls f for each k with the k-th query failing, until there is no k-th query. It returns the number of
// queries.
func eachQuery(t *testing.T, q *queryFaults, f func(k int) (fired bool)) (count int) {
	t.Helper()
	for k := 1; ; k++ {
		fired := f(k)
		q.disarm()
		if !fired {
			return k - 1
		}
		if t.Failed() {
			t.Fatalf("at query %d", k)
		}
	}
}

// TestCallsRecoverFromEveryFailedQuery makes each query of each call fail once. The call may succeed without the
// result. If it fails, it leaves everything unchanged, and succeeds when the engine repeats it.
func TestCallsRecoverFromEveryFailedQuery(t *testing.T) {
	t.Parallel()
	q := &queryFaults{failed: map[string]int{}}
	calls := 0
	for name, s := range queryScenarios(t) {
		t.Run(name, func(t *testing.T) {
			for i, c := range s.acts {
				calls += eachQuery(t, q, func(k int) bool {
					r := newQueryFaultRig(t, q)
					r.play(s, s.acts[:i])
					fired := r.callWithFailingQuery(k, func() error {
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
	t.Logf("%d queries failed: %v", calls, q.failed)
	for _, kind := range []string{"Link", "Routers", "Addressed", "DefaultRoute", "Probe", "Present"} {
		if q.failed[kind] == 0 {
			t.Errorf("no call asked for %s", kind)
		}
	}
}

// callWithFailingQuery calls f with its k-th query failing, and calls it again if it fails.
func (r *queryFaultRig) callWithFailingQuery(k int, f func() error) (fired bool) {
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
		r.t.Error("no query failed, and yet:", err)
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

// TestCallsRecoverFromRareFailedQueries is TestCallsRecoverFromEveryFailedQuery for queries that are made only after an
// earlier error, or for a user's command.
func TestCallsRecoverFromRareFailedQueries(t *testing.T) {
	macvlan := createDual(`{"mode":"macvlan","parent":"eth0"}`)
	one := createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")
	two := createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64")
	call := func(method, body string) func(r *queryFaultRig) error {
		return func(r *queryFaultRig) error {
			_, err := r.call(method, body)
			return err
		}
	}
	for name, tt := range map[string]struct {
		before func(r *queryFaultRig)
		call   func(r *queryFaultRig) error
		kinds  map[string]int
	}{
		"an address of an endpoint that was never joined": {func(r *queryFaultRig) {
			r.must("CreateNetwork", createDual(""))
			r.must("CreateEndpoint", one)
			r.restart()
		}, call("CreateEndpoint", two), map[string]int{"Addressed": 1, "Owned": 1}},
		"a network again after a restart": {func(r *queryFaultRig) {
			r.must("CreateNetwork", macvlan)
			r.restart()
		}, call("CreateNetwork", macvlan), map[string]int{"Link": 1, "Routers": 1}},
		"a parent that the host chooses": {func(r *queryFaultRig) {
			r.host.addressed = map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("10.1.0.10/24")}}
		}, call("CreateNetwork", createDual(`{"mode":"macvlan","parent":"auto"}`)), map[string]int{"LANInterface": 1, "Link": 4, "Routers": 1}},
		"a sub-interface that is not back yet": {func(r *queryFaultRig) {
			r.must("CreateNetwork", macvlan)
			r.must("CreateEndpoint", one)
			r.must("Join", joinBody(net1, ep1))
			r.host.absent = map[string]bool{child1: true}
			r.must("Leave", ids(net1, ep1))
			r.must("DeleteEndpoint", ids(net1, ep1))
		}, call("CreateEndpoint", one), map[string]int{"Link": 2, "Probe": 2, "WaitMACFree": 1}},
		"weft network forget": {func(r *queryFaultRig) {
			r.must("CreateNetwork", createDual(""))
		}, func(r *queryFaultRig) error {
			_, _, err := r.d.Forget(r.t.Context(), net1)
			return err
		}, map[string]int{"Owned": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			q := &queryFaults{failed: map[string]int{}}
			eachQuery(t, q, func(k int) bool {
				r := newQueryFaultRig(t, q)
				tt.before(r)
				return r.callWithFailingQuery(k, func() error { return tt.call(r) })
			})
			if diff := cmp.Diff(tt.kinds, q.failed); diff != "" {
				t.Error("not the queries that were expected:", diff)
			}
		})
	}
}
