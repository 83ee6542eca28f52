package project

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// earlierJournal is the file that a killed command of 1.4.0 or before has left beside a project. Those had Compose
// recreate the containers, so it knows them by service and number.
type earlierJournal struct {
	Running, Unhealthy []string
	Mounts             map[string][]engine.Mount // It has all replicas.
	Baseline           compare.Baseline
	Probes             []compare.Probe
	Others             []dependents.Other

	path       string
	duplicates []string // the names of the containers that Compose was killed in replacing
}

func replicaOf(c engine.Container) string {
	return c.Service + "-" + composeLabel(c, "container-number")
}

// readEarlierJournal makes the plan treat the containers as they were before the killed command, migrate or pin.
func (p *Plan) readEarlierJournal(command string) error {
	const ifDamaged = "remove it, repeat this command, and then start the services that should run"
	j := &earlierJournal{path: filepath.Join(p.files.dir(), ".weft-"+command+"-"+p.config.Name+".json")}
	if found, err := docker.ReadJournal(j.path, j, ifDamaged); !found {
		return err
	}
	p.earlier = j
	p.separateUnfinished()
	for i, c := range p.containers {
		mounts, recorded := j.Mounts[replicaOf(c)]
		for _, m := range mounts {
			if m.Type == "volume" && !slices.ContainsFunc(c.Mounts, func(now engine.Mount) bool { return now.Name == m.Name }) {
				return fmt.Errorf("container %s: Compose did not keep its volume at %s; the data is still in the volume %s; to go on without it, remove %s",
					c.Name, m.Destination, m.Name, j.path)
			}
		}
		if recorded {
			p.containers[i].State.Running = slices.Contains(j.Running, replicaOf(c))
		}
		j.rename(replicaOf(c), c.Name)
	}
	p.notef("An earlier command did not finish. The services that ran before it start again. If that is outdated, remove %s.", j.path)
	return nil
}

// rename makes the checks know a replica by its container's name.
func (j *earlierJournal) rename(replica, name string) {
	for _, n := range j.Baseline.Networks {
		renameKey(n.Kept, replica, name)
	}
	renameKey(j.Baseline.Replicas, replica, name)
	for i, probe := range j.Probes {
		if probe.Replica == replica {
			j.Probes[i].Replica = name
		}
	}
}

func renameKey[V any](m map[string]V, from, to string) {
	if value, found := m[from]; found {
		delete(m, from)
		m[to] = value
	}
}

// separateUnfinished finds the containers that Compose was killed in replacing. A replica then exists twice, with the
// same volumes. One of the two must not count as another replica.
//
// Upstream: Compose 2.40.3: pkg/compose/convergence.go, recreateContainer.
func (p *Plan) separateUnfinished() {
	var rest []engine.Container
	for _, c := range p.containers {
		if slices.ContainsFunc(p.containers, func(other engine.Container) bool { return isDuplicateOf(c, other) }) {
			p.earlier.duplicates = append(p.earlier.duplicates, c.Name)
		} else {
			rest = append(rest, c)
		}
	}
	p.containers = rest
}

// isDuplicateOf reports whether c is the one to remove of a replica's two containers. That is the newer one, unless it
// has started: Compose 1 starts a container before it removes the predecessor.
//
// Upstream: Compose 1.29.2: compose/service.py, recreate_container.
func isDuplicateOf(c, other engine.Container) bool {
	if replicaOf(c) != replicaOf(other) {
		return false
	}
	if other.Created.Before(c.Created) {
		return c.State.Status == "created"
	}
	return c.Created.Before(other.Created) && other.State.Status != "created" && !c.State.Running
}

// planLostSidecars has Compose recreate the services whose containers name an owner that was replaced before the kill.
func (p *Plan) planLostSidecars() {
	for _, c := range p.running() {
		if p.earlier != nil && len(p.config.Services[c.Service].providers()) > 0 && !slices.ContainsFunc(p.containers, c.SharesNamespaceOf) {
			p.recreated = append(p.recreated, c.Service)
		}
	}
}

// addTo makes a request take the place of the journal, if there is one.
func (j *earlierJournal) addTo(r *move.Request, client docker.Client) {
	if j == nil {
		return
	}
	r.Begun, r.Others, r.Probes = true, j.Others, j.Probes
	if len(j.duplicates) > 0 {
		r.CleanUp = append(r.CleanUp, client.Step(append([]string{"rm"}, j.duplicates...)...))
	}
	r.CleanUp = append(r.CleanUp, steps.Step{Do: func(context.Context) error { return safefile.Remove(j.path) }})
}

// addWrittenRanges completes a network of the journal, which lacks the addresses that containers must not get.
func (p *Plan) addWrittenRanges(n *docker.Network, key string) {
	for _, written := range p.config.Networks[key].IPAM.Config {
		at := slices.IndexFunc(n.IPAM.Config, func(s engine.Subnet) bool { return s.Subnet == written["subnet"] })
		if at < 0 {
			continue
		}
		subnet := &n.IPAM.Config[at]
		subnet.IPRange, _ = written["ip_range"].(string)
		subnet.AuxiliaryAddresses = map[string]string{}
		reserved, _ := written["aux_addresses"].(map[string]any)
		for name, address := range reserved {
			subnet.AuxiliaryAddresses[name] = fmt.Sprint(address)
		}
	}
}
