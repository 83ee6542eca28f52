//go:build e2e

package guarantees

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/admin"
)

// check compares the running containers of all hosts with the guarantees.
func (r *clusterRunner) check() error {
	running := r.model.runningContainers()
	namespaces := map[string]string{routerParty: namespaceOf(r.lan.Client)}
	paths := map[path]verdict{}
	for _, name := range running {
		who := resident{r.model.containers[name].place, name}
		state := r.hostOf(name).inspect(name)
		if !state.running {
			return violationf(containersRun, "%s does not run on %s: %s", name, who.host, state.failure)
		}
		if err := r.checkAddress(who, state); err != nil {
			return err
		}
		namespaces[name] = state.namespace
		to := netip.AddrPortFrom(state.addresses[who.network], privatePort)
		paths[path{routerParty, to, name}] = r.model.pathFromLAN(name)
		for _, from := range running {
			paths[path{from, to, name}] = r.model.path(from, name)
		}
	}
	return r.checkTraffic(namespaces, paths, r.patience)
}

// checkAddress compares a container's address with the promises, and makes it one.
func (r *clusterRunner) checkAddress(who resident, state containerState) error {
	got, err := r.addressOf(attachment{who.name, who.network}, state)
	if err != nil {
		return err
	}
	if had, known := r.promised[who]; known && had != got {
		return violationf(addressStays, "%s had %s on %s of %s, and now has %s", who.name, had, who.network, who.host, got)
	}
	r.promised[who] = got
	delete(r.handedOver, who)
	delete(r.networkRemoved, who)
	return r.checkNotTaken(who, got.ip)
}

// checkNotTaken fails if an address is that of another name, or of the same name on another host.
func (r *clusterRunner) checkNotTaken(who resident, ip netip.Addr) error {
	for other, promised := range r.promised {
		if other == who || promised.ip != ip {
			continue
		}
		guarantee := addressStays
		if c := r.model.containers[other.name]; c != nil && c.started && c.place == other.place {
			guarantee = addressIsUnique
		}
		return violationf(guarantee, "%s on %s got %s, which is the address of %s on %s", who.name, who.host, ip, other.name, other.host)
	}
	return nil
}

func (r *clusterRunner) noteHandOver(p place) {
	for who := range r.promised {
		if who.place != p {
			continue
		}
		r.networkRemoved[who] = true
		if p.network != rangedOverlay {
			r.handedOver[who] = true
		}
	}
}

// settleHandOver comes before each start on a network. Addresses that were handed over are promised only while all hosts
// reach each other, so it waits for that, or ends these promises.
func (r *clusterRunner) settleHandOver(network string) error {
	names := slices.DeleteFunc(slices.Collect(maps.Keys(r.handedOver)), func(who resident) bool { return who.network != network })
	if len(names) > 0 && r.model.complete() {
		return r.eventually(r.checkHostsMet)
	}
	for _, who := range names {
		delete(r.promised, who)
		delete(r.handedOver, who)
	}
	return nil
}

// checkHostsMet fails unless weft status shows all other hosts as reachable, on each host.
func (r *clusterRunner) checkHostsMet() error {
	allOthers := slices.Repeat([]peerState{reachablePeer}, len(r.hosts)-1)
	for name, q := range r.hosts {
		peers, err := r.peersOf(q)
		if err != nil {
			return err
		}
		if !slices.Equal(peers, allOthers) {
			return violationf(containersReached, "%s does not reach all hosts: %+v", name, peers)
		}
	}
	return nil
}

// peerState has the fields of weft status that mark another host as unreachable.
type peerState struct {
	Silent  string
	Unheard bool
}

var reachablePeer = peerState{}

// peersOf returns the other hosts that weft status shows on a host.
func (r *clusterRunner) peersOf(q *quickEngine) ([]peerState, error) {
	var status struct{ Cluster struct{ Peers []peerState } }
	err := admin.Get(r.t.Context(), q.plugin.adminSocket(), admin.PathStatus, &status)
	return status.Cluster.Peers, err
}
