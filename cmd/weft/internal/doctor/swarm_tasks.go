package doctor

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// ReadSwarmTasks queries a manager for the swarm's tasks, if the swarm has a network of weft's.
func (f *Facts) ReadSwarmTasks(ctx context.Context) (err error) {
	usesWeft := func(n engine.Network) bool {
		return n.Scope == "swarm" && (f.isWeft(n.Driver) || f.isWeft(n.IPAM.Driver))
	}
	if slices.ContainsFunc(f.Engine.Networks, usesWeft) {
		f.SwarmTasks, err = f.Engine.SwarmTasks(ctx)
	}
	return err
}

// checkUnallocatedTasks finds the services whose tasks the leader has given no address. Docker shows no error for them.
func checkUnallocatedTasks(f Facts) (list []health.Finding) {
	waiting := map[string]int{} // the number of tasks, by service
	for _, t := range f.SwarmTasks {
		if t.Status.State == "new" && isWanted(t) && f.Now.Sub(t.CreatedAt) > allocationGrace && f.taskUsesWeft(t) {
			waiting[t.Service]++
		}
	}
	for _, service := range slices.Sorted(maps.Keys(waiting)) {
		list = append(list, health.TasksUnallocated.Of("service "+service, "%s", plural(waiting[service], "task")))
	}
	return list
}

func isWanted(t engine.SwarmTask) bool {
	return t.DesiredState != "shutdown" && t.DesiredState != "remove"
}

func (f Facts) taskUsesWeft(t engine.SwarmTask) bool {
	for _, attachment := range t.Spec.Networks {
		if _, ok := f.weftNetwork(attachment.Target); ok {
			return true
		}
	}
	return false
}

// replica identifies the tasks that replace each other: those of one slot, or in a global service, of one node.
type replica struct {
	service, node string
	slot          int
}

func replicaOf(t engine.SwarmTask) replica {
	if t.Slot == 0 {
		return replica{service: t.Service, node: t.NodeID}
	}
	return replica{service: t.Service, slot: t.Slot}
}

// checkRefusedTasks finds the services with a replica that does not run, and whose last task has failed. Unless
// weft has refused that, the swarm must be trying again: a task that runs only once may fail.
func checkRefusedTasks(f Facts) (list []health.Finding) {
	judged := map[replica]bool{}
	retried := map[replica]bool{}
	var ended []engine.SwarmTask
	for _, t := range f.SwarmTasks {
		switch t.Status.State {
		case "running":
			judged[replicaOf(t)] = true
		case "complete", "shutdown", "failed", "rejected":
			ended = append(ended, t)
		default:
			if isWanted(t) {
				retried[replicaOf(t)] = true
			}
		}
	}
	slices.SortFunc(ended, func(a, b engine.SwarmTask) int { return b.CreatedAt.Compare(a.CreatedAt) })
	reported := map[string]bool{}
	for _, t := range ended {
		failed := f.causedByWeft(t.Status.Err) || t.Status.Err != "" && retried[replicaOf(t)]
		if !judged[replicaOf(t)] && !reported[t.Service] && f.taskUsesWeft(t) && failed {
			finding := health.TasksRefused.Of("service "+t.Service, "%s", t.Status.Err)
			finding.Do = strings.Replace(finding.Do, "SERVICE", t.Service, 1)
			list = append(list, finding)
			reported[t.Service] = true
		}
		judged[replicaOf(t)] = true
	}
	return list
}
