//go:build e2e

package guarantees

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// flowsPerService is how many flows in a row must get a reply from a service address. A single one might miss a dead
	// task.
	flowsPerService = 8
	// flowPatience ends the wait for tasks that the swarm may have replaced. The check then begins again.
	flowPatience = 3 * time.Second
)

// task is a running container of a service.
type task struct {
	service
	id                  string
	slot, node, version string // A slot is such as shop_db.1.
	ip                  netip.Addr
	namespace           *os.File // It stays valid if the task ends.
}

// check waits until the swarm runs what the user has asked for, and all of it is reached. A wrong address or an open
// path ends the wait.
func (r *swarmRunner) check() error {
	var final error
	err := r.eventually(func() error {
		err := r.checkOnce()
		v, broken := errors.AsType[*Violation](err)
		if broken && v.Guarantee != containersRun && v.Guarantee != containersReached {
			final = err
			return nil
		}
		return err
	})
	return errors.Join(final, err)
}

func (r *swarmRunner) checkOnce() error {
	tasks, err := r.runningTasks()
	defer func() {
		for _, t := range tasks {
			_ = t.namespace.Close()
		}
	}()
	if err != nil {
		return violationf(containersRun, "%v", err)
	}
	if err := r.checkNoNodeRefuses(); err != nil {
		return err
	}
	if err := r.checkReplicas(tasks); err != nil {
		return err
	}
	if err := r.checkAddresses(tasks); err != nil {
		return err
	}
	return r.checkPaths(tasks)
}

// runningTasks returns the containers of all nodes. The caller closes their namespaces, also after an error.
func (r *swarmRunner) runningTasks() (tasks []task, err error) {
	for _, node := range r.model.nodesOn() {
		var containers []struct{ ID string }
		if err := r.nodes[node].Get("/containers/json", &containers); err != nil {
			return tasks, err
		}
		for _, c := range containers {
			t, err := r.nodes[node].inspectTask(c.ID)
			if err != nil {
				return tasks, err
			}
			tasks = append(tasks, t)
		}
	}
	return tasks, nil
}

func (n swarmNode) inspectTask(id string) (t task, err error) {
	var c struct {
		Name            string // such as /shop_db.1.TASK
		State           struct{ Pid int }
		Config          struct{ Labels map[string]string }
		NetworkSettings struct {
			Networks map[string]struct{ IPAddress netip.Addr }
		}
	}
	if err := n.Get("/containers/"+id+"/json", &c); err != nil {
		return t, err
	}
	t = task{id: id, slot: c.Name[1:strings.LastIndex(c.Name, ".")], node: n.Name, version: c.Config.Labels[versionLabel]}
	t.stack, t.role, _ = strings.Cut(c.Config.Labels["com.docker.swarm.service.name"], "_")
	t.ip = c.NetworkSettings.Networks[t.stack].IPAddress
	if !t.ip.IsValid() {
		return t, fmt.Errorf("%s on %s has no address", t.slot, t.node)
	}
	t.namespace, err = os.Open(n.File("proc", strconv.Itoa(c.State.Pid), "ns/net"))
	return t, err
}

// checkNoNodeRefuses fails if weft keeps refusing a slot's tasks on one node. The swarm would hide that, because it
// turns to another node after five failures. Single ones are ordinary, as when a node still has the previous network.
func (r *swarmRunner) checkNoNodeRefuses() error {
	const tooMany = 4 // The swarm lists five tasks of a slot, with the one that runs.
	type slotOnNode struct {
		ServiceID, NodeID string
		Slot              int
	}
	var tasks []struct {
		slotOnNode
		Status struct{ Err string }
	}
	if err := r.manager().Get("/tasks", &tasks); err != nil {
		return violationf(containersRun, "%v", err)
	}
	refusals := map[slotOnNode]int{}
	for _, t := range tasks {
		if strings.Contains(t.Status.Err, "NetworkDriver.") || strings.Contains(t.Status.Err, "IpamDriver.") {
			refusals[t.slotOnNode]++
		}
		if refusals[t.slotOnNode] == tooMany {
			return violationf(containersRun, "a node refuses task after task: %s", t.Status.Err)
		}
	}
	return nil
}

// checkReplicas fails unless exactly the wanted tasks run.
func (r *swarmRunner) checkReplicas(tasks []task) error {
	slots := map[service][]string{}
	for _, t := range tasks {
		stack := r.model.stacks[t.stack]
		outdated := stack == nil || strconv.Itoa(stack.version) != t.version
		if outdated || t.node == r.model.drained || slices.Contains(slots[t.service], t.slot) {
			return violationf(containersRun, "an old task of %s still runs on %s", t.slot, t.node)
		}
		slots[t.service] = append(slots[t.service], t.slot)
	}
	for _, s := range r.model.services() {
		if len(slots[s]) != r.model.replicas(s) {
			return violationf(containersRun, "%s runs %d of %d tasks", s, len(slots[s]), r.model.replicas(s))
		}
	}
	return nil
}

func (r *swarmRunner) checkAddresses(tasks []task) error {
	owners := map[netip.Addr]string{}
	for _, t := range tasks {
		if other, taken := owners[t.ip]; taken {
			return violationf(addressIsUnique, "%s and %s both have %s", t.slot, other, t.ip)
		}
		owners[t.ip] = t.slot
		if !stacks[t.stack].onLAN() {
			continue
		}
		if err := r.checkLease(t); err != nil {
			return err
		}
	}
	return nil
}

// checkLease fails unless a task has its slot's LAN address. One that may have started beside its predecessor is excused,
// but its successor is not.
func (r *swarmRunner) checkLease(t task) error {
	if r.overlapping {
		r.overlapped[t.id] = true
	}
	had, known := r.leases[t.slot]
	switch {
	case !known:
		r.leases[t.slot] = t.ip
	case had != t.ip && !r.overlapped[t.id]:
		return violationf(addressStays, "%s had %s, and now has %s on %s", t.slot, had, t.ip, t.node)
	}
	return nil
}

func (r *swarmRunner) checkPaths(tasks []task) error {
	namespaces := map[string]string{routerParty: namespaceOf(r.lan.Client)}
	paths := map[path]verdict{}
	for _, t := range tasks {
		namespaces[t.slot] = fmt.Sprintf("/proc/self/fd/%d", t.namespace.Fd())
		shared, err := r.serviceAddresses(t.service)
		if err != nil {
			return violationf(containersReached, "%v", err)
		}
		addPathsTo(paths, t, shared, tasks)
	}
	for range flowsPerService {
		if err := r.checkTraffic(namespaces, paths, flowPatience); err != nil {
			return err
		}
	}
	return nil
}

// addPathsTo adds the verdicts for a task's own address, and for those of its service.
func addPathsTo(paths map[path]verdict, to task, shared []netip.Addr, senders []task) {
	own := netip.AddrPortFrom(to.ip, privatePort)
	paths[path{routerParty, own, to.slot}] = mustBeClosed
	if stacks[to.stack].onLAN() {
		paths[path{routerParty, own, to.slot}] = mustBeOpen
	}
	for _, from := range senders {
		want := from.pathTo(to.service)
		if from.slot == to.slot && want == mustBeClosed { // No policy keeps a task from itself.
			want = mayBeOpen
		}
		paths[path{from.slot, own, to.slot}] = want
		if want == mustBeOpen {
			want = oneMustBeOpen
		}
		for _, addr := range shared {
			paths[path{from.slot, netip.AddrPortFrom(addr, privatePort), to.slot}] = want
		}
	}
}

// serviceAddresses returns the address behind a service's name, and its fixed one.
func (r *swarmRunner) serviceAddresses(s service) ([]netip.Addr, error) {
	var inspected struct {
		Endpoint struct{ VirtualIPs []struct{ Addr netip.Prefix } }
	}
	if err := r.manager().Get("/services/"+s.String(), &inspected); err != nil {
		return nil, err
	}
	spec := stacks[s.stack]
	if spec.onLAN() {
		return nil, nil
	}
	if len(inspected.Endpoint.VirtualIPs) == 0 {
		return nil, fmt.Errorf("%s has no service address", s)
	}
	addrs := []netip.Addr{inspected.Endpoint.VirtualIPs[0].Addr.Addr()}
	if spec.fixed != "" && s.role == "web" {
		addrs = append(addrs, netip.MustParseAddr(spec.fixed))
	}
	return addrs, nil
}
