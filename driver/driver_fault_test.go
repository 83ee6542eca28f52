package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// act is one call of a scenario.
type act struct {
	method, body string
	undoes       bool // undoes is set if the engine ignores the call's error and forgets the object.
	// opens is set if a failed call may leave a host sub-interface on the network. That interface stays until the
	// network is deleted.
	opens bool
}

// scenario is the life cycle of one endpoint on a dual-stack network.
type scenario struct {
	acts []act
	// If slow is set, objects whose deletion is deferred still exist at the next call.
	slow bool
	// The callback between simulates what the engine does to the endpoint between two calls.
	between func(r *rig, method string)
}

var scenarios = map[string]scenario{
	"bridge":               {acts: bridgeActs, between: movedIn},
	"macvlan, host access": {acts: parentActs(`{"mode":"macvlan","parent":"eth0.10","host_access":"true"}`), between: carried},
	"macvlan, slow":        {acts: actsWithoutPorts(`{"mode":"macvlan","parent":"eth0"}`), between: carried, slow: true},
	"macvlan, ports":       {acts: parentActs(`{"mode":"macvlan","parent":"eth0"}`), between: carried},
	"macvlan, passthru":    {acts: actsWithoutPorts(`{"mode":"macvlan","parent":"eth0.10","macvlan_mode":"passthru"}`), between: carried, slow: true},
	"ipvlan":               {acts: parentActs(`{"mode":"ipvlan","parent":"eth0.10.20"}`), between: carried},
	"macvlan, added ports": {acts: addedActs(`{"mode":"macvlan","parent":"eth0"}`), between: carried},
	"overlay":              {acts: overlayActs, between: movedIn},
}

// follow is a call from the cluster, not the engine. It reports that another host's endpoints have changed.
const follow = "Follow"

// expose is a user's command: this host gets an address on the network, or releases it.
const expose = "Expose"

var overlayActs = []act{
	{method: "CreateNetwork", body: createDual(engineEgress)},
	{method: follow, body: "there", undoes: true},
	{method: expose, body: "10.1.0.8/24 fd00:1::8/64"},
	{method: "CreateEndpoint", body: createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")},
	{method: "Join", body: joinBody(net1, ep1)},
	{method: follow, undoes: true},
	{method: expose, undoes: true},
	{method: expose, body: "10.1.0.8/24"},
	{method: "Leave", body: ids(net1, ep1), undoes: true},
	{method: "DeleteEndpoint", body: ids(net1, ep1), undoes: true},
	{method: follow, body: "there", undoes: true},
	{method: "CreateEndpoint", body: createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64")},
	{method: "DeleteNetwork", body: `{"NetworkID":"` + net1 + `"}`, undoes: true},
}

// movedIn moves the container's end of a veth pair, like the engine.
func movedIn(r *rig, method string) {
	if method == "Join" {
		r.kernel.moveIn(veth1)
	}
}

// carried moves a sub-interface, like the engine.
func carried(r *rig, method string) {
	switch method {
	case "Join":
		r.kernel.carry(r.t)
	case "Leave":
		r.kernel.carryBack()
	}
}

func parentActs(options string) []act {
	port := binding(6, 80, "", 8080, 8080)
	return []act{
		{method: "CreateNetwork", body: createDual(options)},
		{method: "CreateEndpoint", body: createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")},
		{method: "Join", body: program(net1, ep1, port), opens: true},
		{method: "ProgramExternalConnectivity", body: program(net1, ep1, port)},
		{method: "RevokeExternalConnectivity", body: ids(net1, ep1), undoes: true},
		{method: "ProgramExternalConnectivity", body: program(net1, ep1, port)},
		{method: "Leave", body: ids(net1, ep1), undoes: true},
		{method: "Join", body: program(net1, ep1, port)},
		{method: "Leave", body: ids(net1, ep1), undoes: true},
		{method: "DeleteEndpoint", body: ids(net1, ep1), undoes: true},
		{method: "CreateEndpoint", body: createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64")},
		{method: "DeleteNetwork", body: `{"NetworkID":"` + net1 + `"}`, undoes: true},
	}
}

// actsWithoutPorts returns the calls for two consecutive containers without ports.
func actsWithoutPorts(options string) []act {
	return []act{
		{method: "CreateNetwork", body: createDual(options)},
		{method: "CreateEndpoint", body: createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")},
		{method: "Join", body: joinBody(net1, ep1)},
		{method: "Leave", body: ids(net1, ep1), undoes: true},
		{method: "DeleteEndpoint", body: ids(net1, ep1), undoes: true},
		{method: "CreateEndpoint", body: createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64")},
		{method: "DeleteNetwork", body: `{"NetworkID":"` + net1 + `"}`, undoes: true},
	}
}

var bridgeActs = []act{
	{method: "CreateNetwork", body: createDual("")},
	{method: "CreateEndpoint", body: createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")},
	{method: "Join", body: joinBody(net1, ep1)},
	{method: "ProgramExternalConnectivity", body: program(net1, ep1, binding(6, 80, "", 8080, 8080),
		binding(17, 53, "127.0.0.1", 0, 0), binding(6, 81, "", 9000, 9010))},
	{method: "RevokeExternalConnectivity", body: ids(net1, ep1), undoes: true},
	{method: "ProgramExternalConnectivity", body: program(net1, ep1, binding(6, 80, "", 8080, 8080))},
	{method: "Leave", body: ids(net1, ep1), undoes: true},
	{method: "Join", body: joinBody(net1, ep1)},
	{method: "DeleteEndpoint", body: ids(net1, ep1), undoes: true},
	{method: "CreateEndpoint", body: createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64")},
	{method: "DeleteNetwork", body: `{"NetworkID":"` + net1 + `"}`, undoes: true},
}

// play makes the calls of a scenario in order.
func (r *rig) play(s scenario, acts []act) {
	r.t.Helper()
	for _, c := range acts {
		r.must(c.method, c.body)
		if !s.slow {
			r.drain()
		}
		s.between(r, c.method)
	}
}

// newScenarioRig returns a rig for a scenario. The scenario decides when deferred deletions run.
func newScenarioRig(t *testing.T) *rig {
	t.Helper()
	cluster := newFakeCluster()
	r := newMemoryRig(t, cluster.configure)
	r.cluster = cluster
	r.endSweep()
	r.slow = true
	r.sweep()
	return r
}

// interruptCall makes a call whose k-th step fails, counting the steps that run after the response too.
func (r *rig) interruptCall(c act, k int, late bool) (hit string, answered bool, err error) {
	r.faults.arm(k, late)
	_, err = r.call(c.method, c.body)
	if hit = r.faults.hit; hit != "" {
		return hit, false, err
	}
	r.faults.answered()
	r.drain()
	return r.faults.hit, true, err
}

// cutPoint is the k-th step of call i of a scenario. If late is set, only store writes count as steps, and they fail
// after they are done.
type cutPoint struct {
	scenario scenario
	i, k     int
	late     bool
}

// eachStep runs interrupt in a subtest for every step of every call of every scenario. interrupt returns the name of
// the step. Unless the whole test suite runs, eachStep skips steps whose name it has seen with the same method.
func eachStep(t *testing.T, interrupt func(t *testing.T, at cutPoint) (hit string)) {
	t.Helper()
	cut := tally{}
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		t.Run(name, func(t *testing.T) {
			s := scenarios[name]
			for _, late := range []bool{false, true} {
				for i, names := range stepsOf(t, s, late) {
					method := s.acts[i].method
					for n, step := range names {
						if !tiertest.All(t) && cut.has(method, step) {
							continue
						}
						t.Run(fmt.Sprintf("%d %s %d late=%t", i, method, n+1, late), func(t *testing.T) {
							hit := interrupt(t, cutPoint{scenario: s, i: i, k: n + 1, late: late})
							if hit != step {
								t.Errorf("interrupted at %q, want %q", hit, step)
							}
							cut.add(method, hit)
						})
					}
				}
			}
		})
	}
	cut.check(t, steps)
}

// stepsOf runs a scenario without faults, and returns the steps of each call.
func stepsOf(t *testing.T, s scenario, late bool) (names [][]string) {
	t.Helper()
	r := newScenarioRig(t)
	for i, c := range s.acts {
		if s.slow { // Replay the scenario on a new rig, because interruptCall has run deletions that must still be pending.
			r = newScenarioRig(t)
			r.play(s, s.acts[:i])
		}
		if _, _, err := r.interruptCall(c, 0, late); err != nil {
			t.Fatalf("call %d, %s: %v", i, c.method, err)
		}
		names = append(names, r.faults.steps)
		r.faults.disarm()
		s.between(r, c.method)
	}
	return names
}

func TestScenariosNeedNoRepairAndLeaveNothing(t *testing.T) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			r, _ := newSpanningRig(t)
			for _, c := range s.acts {
				r.play(s, []act{c})
				r.idle()
			}
			r.empty()
		})
	}
}

// TestCallsRecoverFromFailureAtEveryStep makes each call of each scenario fail at each of its own kernel and store
// calls, before and after the work is done.
func TestCallsRecoverFromFailureAtEveryStep(t *testing.T) {
	t.Parallel()
	eachStep(t, failStep)
}

// failStep runs the scenario up to a call, of which one step fails. The engine then either continues without the call or
// repeats it. failStep returns the failed step.
func failStep(t *testing.T, at cutPoint) (hit string) {
	t.Helper()
	s, i := at.scenario, at.i
	for _, again := range []bool{false, true} {
		r := newScenarioRig(t)
		r.play(s, s.acts[:i])
		before := r.kernel.text()
		records := strings.Join(r.records(), " ")
		var answered bool
		var err error
		hit, answered, err = r.interruptCall(s.acts[i], at.k, at.late)
		r.faults.disarm()
		if (err == nil) != answered {
			t.Errorf("%q failed, answered: %v", hit, err)
		}
		if again {
			r.play(s, s.acts[i:])
			r.idle()
			r.empty()
			continue
		}
		// If the engine ignored the error, or saw none, the next reconciliation completes the call.
		if s.acts[i].undoes || answered {
			r.reconcile()
		}
		r.idle()
		if !s.acts[i].undoes && !s.acts[i].opens && !s.slow {
			if after := r.kernel.text(); trim(after) != trim(before) {
				t.Errorf("the call failed and left\n%s\nwhere there was\n%s", after, before)
			}
			if after := strings.Join(r.records(), " "); after != records {
				t.Errorf("the call failed and left the records %s where there were %s", after, records)
			}
		}
		r.restart()
		r.idle()
		if s.acts[i].undoes {
			s.between(r, s.acts[i].method)
			r.play(s, s.acts[i+1:])
		}
		r.must("DeleteEndpoint", ids(net1, ep1))
		r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		r.empty()
	}
	return hit
}

// steps lists, for each call, the steps at which the tests must interrupt it. A call may have several lines.
const steps = `CreateNetwork: write network; write network, done; ensure; make rules; make bridge; set bridge; make vxlan; make parent
CreateNetwork: make child; make entries; hook; ensured; remove; drop child; removed
Follow: ensure; make entries; ensured; remove; drop entries; removed
Expose: write network; write network, done; ensure; set bridge; ensured; remove; removed
CreateEndpoint: write endpoint; write endpoint, done; ensure; make veth; make child; make entries; forward; ensured
Join: write network; write network, done; write endpoint; write endpoint, done; ensure; make rules; make child; make route; make veth; forward; hook; ensured
ProgramExternalConnectivity: reserve port; write endpoint; write endpoint, done; ensure; make veth; hold port; open ports; ensured
AddPorts: write network; write network, done; ensure; make rules; make child; hook; ensured; reserve port
AddPorts: write endpoint; write endpoint, done; make route; forward; hold port; open ports; write published; write published, done
RemovePorts: write published; write published, done; remove; close ports; let go of port; removed; write endpoint; write endpoint, done
RevokeExternalConnectivity: remove; close ports; let go of port; removed; write endpoint; write endpoint, done
Leave: remove; close ports; let go of port; drop entries; drop route; drop rules; removed; write endpoint; write endpoint, done
DeleteEndpoint: remove; drop veth; drop child; removed; delete endpoint; delete endpoint, done
DeleteEndpoint: after the answer, remove; after the answer, drop child; after the answer, drop veth; after the answer, removed
DeleteEndpoint: after the answer, delete endpoint; after the answer, delete endpoint, done
DeleteNetwork: remove; drop entries; drop veth; drop child; drop parent; drop vxlan; drop bridge; drop rules; drop hook; removed
DeleteNetwork: delete endpoint; delete endpoint, done; delete network; delete network, done; delete published; delete published, done
`

// TestFaultTestsCoverEveryKernelStep checks that every step of the kernel package is interrupted in at least one call.
func TestFaultTestsCoverEveryKernelStep(t *testing.T) {
	all := datapath.State{
		Bridges: make([]datapath.Bridge, 1), VXLANs: make([]datapath.VXLAN, 1), Parents: make([]datapath.Parent, 1), Children: make([]datapath.Child, 1),
		Routes: make([]datapath.Route, 1), Veths: make([]datapath.Veth, 1), Forwards: make([]datapath.Forward, 1), Sockets: make([]datapath.Socket, 1),
		Elements: []datapath.Element{{Set: datapath.SetPublished}, {Set: datapath.SetMembers}}, Forward4: true, Hook: true,
	}
	for _, p := range slices.Concat(parts(all, datapath.State{}), removals(all)) {
		if !strings.Contains(steps, "; "+p.what) {
			t.Errorf("steps lacks %q", p.what)
		}
	}
}

// trim removes the sysctl lines from a kernel's text, because IP forwarding stays on once it is enabled.
func trim(text string) string {
	var keep []string
	for line := range strings.SplitSeq(text, "\n") {
		if !strings.HasPrefix(line, "sysctl ") {
			keep = append(keep, line)
		}
	}
	return strings.Join(keep, "\n")
}

// TestCallsRecoverFromKillAtEveryStep kills the process at each step of each call. The next start, the engine's next
// calls, or a later reconciliation must complete or undo what the call began.
func TestCallsRecoverFromKillAtEveryStep(t *testing.T) {
	t.Parallel()
	eachStep(t, func(t *testing.T, at cutPoint) (hit string) {
		t.Helper()
		for _, then := range []func(*rig, scenario, int, string){afterKillWait, afterKillRepeat, afterKillStartAnother} {
			hit = killStep(t, at, then)
		}
		return hit
	})
}

// killStep runs the scenario up to a call, kills the process at one of its steps, and starts another with the same
// records and kernel.
func killStep(t *testing.T, at cutPoint, then func(*rig, scenario, int, string)) string {
	t.Helper()
	s, i := at.scenario, at.i
	r := newScenarioRig(t)
	r.play(s, s.acts[:i])
	before := r.kernel.text()
	hit := r.killed(s.acts[i], at.k, at.late)
	// All objects of completed calls must exist, except the hairpin flag, which a Join after Leave clears.
	if s.acts[i].method == "Join" && s.acts[i-1].method == "Leave" {
		before = strings.Replace(before, "bridge link set dev "+veth1+" hairpin on\n", "", 1)
	}
	after := r.kernel.text()
	if !s.acts[i].undoes && !s.slow {
		for line := range strings.Lines(before) {
			if !strings.Contains(after, line) {
				t.Errorf("%s: lost %s", hit, line)
			}
		}
	}
	then(r, s, i, hit)
	return hit
}

// afterKillWait continues a killed scenario with an engine that makes no further call for the interrupted object.
func afterKillWait(r *rig, s scenario, i int, hit string) {
	r.t.Helper()
	r.reconcile()
	r.idle()
	r.clock.pass(2 * time.Minute)
	r.reconcile()
	r.idle()
	// If CreateNetwork was interrupted, the engine does not know the network. Nothing is left of the network, unless
	// only the response was missing.
	if answered := hit == "write network, done" && len(r.records()) > 0; i == 0 && !answered {
		r.empty()
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.empty()
}

// afterKillRepeat continues a killed scenario with an engine that repeats the interrupted call and goes on.
func afterKillRepeat(r *rig, s scenario, i int, hit string) {
	r.t.Helper()
	r.play(s, s.acts[i:])
	r.idle()
	r.empty()
}

// afterKillStartAnother continues a killed scenario with an engine that gives up the interrupted object, and at once starts
// another container with its address.
func afterKillStartAnother(r *rig, s scenario, i int, hit string) {
	r.t.Helper()
	switch c := s.acts[i]; c.method {
	case "CreateNetwork", "DeleteNetwork":
		return
	case "CreateEndpoint", "DeleteEndpoint":
	default:
		r.kernel.carryBack()
		if !c.undoes {
			r.must("Leave", ids(net1, ep1))
		}
		r.must("DeleteEndpoint", ids(net1, ep1))
	}
	r.kernel.end()
	r.must("CreateEndpoint", createEndpoint(net1, ep3, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("Join", joinBody(net1, ep3))
	r.must("Leave", ids(net1, ep3))
	r.must("DeleteEndpoint", ids(net1, ep3))
	r.clock.pass(2 * time.Minute)
	r.reconcile()
	r.idle()
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.empty()
}

// killed makes a call on a driver that does nothing more from its k-th step on, and then starts
// another driver. It returns the interrupted step.
func (r *rig) killed(c act, k int, late bool) (hit string) {
	r.t.Helper()
	r.faults.dead = true
	hit, _, _ = r.interruptCall(c, k, late)
	r.faults.disarm()
	r.restart()
	return hit
}

// In TestTimedOutCreateLeavesNothingBehind, a call times out while the kernel works, and returns an error. The engine
// does not delete an object whose creation failed.
func TestTimedOutCreateLeavesNothingBehind(t *testing.T) {
	r := newRig(t)
	ctx, cancel := context.WithCancel(t.Context())
	r.kernel.seen = func(datapath.State) { cancel() }
	n, err := record.ParseNetworkOptions(nil, []string{"bridge"}, "bridge")
	if err != nil {
		t.Fatal(err)
	}
	n.ID, n.Subnets = net1, []record.Subnet{subnet("10.1.0.0/24", "10.1.0.1/24")}
	if err := r.d.createNetwork(ctx, n, true); !errors.Is(err, context.Canceled) {
		t.Errorf("CreateNetwork: %v", err)
	}
	r.empty()

	r.kernel.seen = nil
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	before := r.kernel.text()
	ctx, cancel = context.WithCancel(t.Context())
	r.kernel.seen = func(datapath.State) { cancel() }
	req := plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: ep1, Interface: &wire.EndpointInterface{Address: "10.1.0.2/24"}}
	_, err = r.d.handleCreateEndpoint(ctx, req)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("CreateEndpoint: %v", err)
	}
	r.kernel.seen = nil
	if after := r.kernel.text(); trim(after) != trim(before) {
		t.Errorf("left\n%s\nwhere there was\n%s", after, before)
	}
}
