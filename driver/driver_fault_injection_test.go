package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
)

// errFault is the error of an injected fault.
var errFault = errors.New("fault for the test")

// faults counts the steps of calls: each write to a store, and each part of a kernel request. It makes one step fail,
// or simulates that the process dies at that step and does nothing more.
type faults struct {
	mu    sync.Mutex
	steps []string // steps has the names of the steps since the last call of arm.
	at    int      // the number of the step that fails, counted from 1; 0 means that no step fails
	late  bool     // If late is set, only store writes count as steps, and the chosen write fails after it is done.
	dead  bool     // If dead is set, every step after the failed step fails too.
	hit   string   // hit is the name of the step that failed.
	// fresh, if set, has the steps that have failed before. The first step that is not in it
	// fails, before or after it is done.
	fresh map[string]bool
	when  string // a prefix for the names of the steps
	never string // the name of a kernel step that always fails
}

// refuse makes the kernel refuse all steps with the name. An empty name ends the refusals.
func (f *faults) refuse(what string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.never = what
}

// armFresh arms a fault for the first step that is not in cut, the set of steps that have failed before.
func (f *faults) armFresh(cut map[string]bool) {
	f.arm(0, false)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fresh, f.dead, f.when = cut, true, ""
}

// answered marks the following steps as running after the call's response.
func (f *faults) answered() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.when = "after the answer, "
}

func (f *faults) arm(at int, late bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.steps, f.at, f.late, f.hit = nil, at, late, ""
}

// disarm cancels the injected fault, and revives the simulated process.
func (f *faults) disarm() {
	f.arm(0, false)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dead, f.fresh, f.when = false, nil, ""
}

// fails reports whether a kernel step fails.
func (f *faults) fails(what string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.never == what {
		return true
	}
	if f.hit != "" || f.late {
		return f.dead && f.hit != ""
	}
	return f.nextLocked(what)
}

// write reports whether a write to a store fails, before or after it is done.
func (f *faults) write(what string) (early, late bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.hit != "":
		return f.dead, false
	case f.late:
		return false, f.nextLocked(what + ", done")
	case f.nextLocked(what):
		return true, false
	}
	return false, f.fresh != nil && f.nextLocked(what+", done")
}

// nextLocked counts a step and reports whether it is the one to fail.
// The caller holds f.mu.
func (f *faults) nextLocked(what string) bool {
	what = f.when + what
	f.steps = append(f.steps, what)
	if f.fresh != nil && f.fresh[what] || f.fresh == nil && len(f.steps) != f.at {
		return false
	}
	f.hit = what
	return true
}

// died reports whether the process has ended.
func (f *faults) died() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dead && f.hit != ""
}

// faultyStore is a store with injected faults.
type faultyStore struct {
	records
	faults *faults
}

// kind returns the kind of object that a key names: "network" or "endpoint".
func kind(key string) string {
	what, _, _ := strings.Cut(key, "/")
	return what
}

func (s faultyStore) Set(ctx context.Context, key string, value []byte) error {
	return s.do("write "+kind(key), func() error { return s.records.Set(ctx, key, value) })
}

func (s faultyStore) Delete(ctx context.Context, key string) error {
	return s.do("delete "+kind(key), func() error { return s.records.Delete(ctx, key) })
}

func (s faultyStore) do(what string, write func() error) error {
	early, late := s.faults.write(what)
	if early {
		return errFault
	}
	err := write()
	if late && err == nil {
		return fmt.Errorf("%w: %w", errFault, store.ErrUncertain)
	}
	return err
}

// part is a part of a request that the kernel does in one step.
type part struct {
	what  string
	state datapath.State
}

const (
	makeBridge = "make bridge" // This step creates a bridge without its addresses and MTU.
	dropRules  = "drop rules"
)

// split splits firewall elements like the kernel package does: one transaction for the elements that protect networks,
// and one for those that open ports.
func split(list []datapath.Element) (ports, rules []datapath.Element) {
	for _, e := range list {
		if e.Set == datapath.SetPublished || e.Set == datapath.SetExposed || e.Set == datapath.SetTrusted {
			ports = append(ports, e)
		} else {
			rules = append(rules, e)
		}
	}
	return ports, rules
}

// parts returns the parts of Ensure, in the kernel package's order. have is the current state.
func parts(s, have datapath.State) (list []part) {
	add := func(what string, s datapath.State) {
		if !s.Empty() {
			list = append(list, part{what, s})
		}
	}
	ports, rules := split(s.Elements)
	add("make rules", datapath.State{Elements: rules})
	for _, b := range s.Bridges {
		if !b.Existing && !slices.ContainsFunc(have.Bridges, func(x datapath.Bridge) bool { return x.Name == b.Name }) {
			add(makeBridge, datapath.State{Bridges: []datapath.Bridge{{Name: b.Name, MAC: b.MAC}}})
		}
		add("set bridge", datapath.State{Bridges: []datapath.Bridge{b}})
	}
	for _, v := range s.VXLANs {
		add("make vxlan", datapath.State{VXLANs: []datapath.VXLAN{v}})
	}
	for _, p := range s.Parents {
		add("make parent", datapath.State{Parents: []datapath.Parent{p}})
	}
	for _, c := range s.Children {
		add("make child", datapath.State{Children: []datapath.Child{c}})
	}
	for _, r := range s.Routes {
		add("make route", datapath.State{Routes: []datapath.Route{r}})
	}
	for _, v := range s.Veths {
		add("make veth", datapath.State{Veths: []datapath.Veth{v}})
	}
	add("make entries", datapath.State{
		Forwards: s.Forwards, Neighbors: s.Neighbors, FastPaths: s.FastPaths, ServicePorts: s.ServicePorts,
		ServiceEntries: s.ServiceEntries,
	})
	for _, x := range s.Sockets {
		add("hold port", datapath.State{Sockets: []datapath.Socket{x}})
	}
	add("open ports", datapath.State{Elements: ports})
	add("forward", datapath.State{Forward4: s.Forward4, Forward6: s.Forward6})
	add("hook", datapath.State{Hook: s.Hook})
	return list
}

// removals returns the parts of Remove, in the kernel package's order.
func removals(s datapath.State) (list []part) {
	add := func(what string, s datapath.State) {
		if !s.Empty() {
			list = append(list, part{what, s})
		}
	}
	ports, rules := split(s.Elements)
	add("close ports", datapath.State{Elements: ports})
	for _, x := range s.Sockets {
		add("let go of port", datapath.State{Sockets: []datapath.Socket{x}})
	}
	add("drop entries", datapath.State{
		Forwards: s.Forwards, Neighbors: s.Neighbors, FastPaths: s.FastPaths, ServicePorts: s.ServicePorts,
		ServiceEntries: s.ServiceEntries,
	})
	for _, r := range s.Routes {
		add("drop route", datapath.State{Routes: []datapath.Route{r}})
	}
	for _, v := range s.Veths {
		add("drop veth", datapath.State{Veths: []datapath.Veth{v}})
	}
	for _, c := range s.Children {
		add("drop child", datapath.State{Children: []datapath.Child{c}})
	}
	for _, p := range slices.Backward(s.Parents) {
		add("drop parent", datapath.State{Parents: []datapath.Parent{p}})
	}
	for _, v := range s.VXLANs {
		add("drop vxlan", datapath.State{VXLANs: []datapath.VXLAN{v}})
	}
	for _, b := range s.Bridges {
		add("drop bridge", datapath.State{Bridges: []datapath.Bridge{b}})
	}
	add(dropRules, datapath.State{Elements: rules})
	add("drop hook", datapath.State{Hook: s.Hook})
	return list
}

// tally counts the interrupted steps, by "call: step".
type tally map[string]int

var tallyMu sync.Mutex // tallyMu guards every tally, because parallel tests share them.

func (c tally) add(method, hit string) {
	tallyMu.Lock()
	defer tallyMu.Unlock()
	if hit != "" {
		c[method+": "+hit]++
	}
}

func (c tally) has(method, step string) bool {
	tallyMu.Lock()
	defer tallyMu.Unlock()
	return c[method+": "+step] > 0
}

// check prints the counts, and fails for each kind of step that was never interrupted.
func (c tally) check(t *testing.T, kinds string) {
	t.Helper()
	total := 0
	for _, key := range slices.Sorted(maps.Keys(c)) {
		t.Logf("%4d %s", c[key], key)
		total += c[key]
	}
	t.Logf("%4d in all, of %d kinds", total, len(c))
	for line := range strings.Lines(kinds) {
		method, steps, _ := strings.Cut(strings.TrimSpace(line), ": ")
		for step := range strings.SplitSeq(steps, "; ") {
			if key := method + ": " + step; c[key] == 0 {
				t.Errorf("nothing was cut off in %s", key)
			}
		}
	}
}
