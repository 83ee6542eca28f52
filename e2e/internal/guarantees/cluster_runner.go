//go:build e2e

package guarantees

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// clusterRunner plays a history of a cluster.
type clusterRunner struct {
	*judge
	lan            *harness.LAN
	hosts          map[string]*quickEngine
	model          *clusterModel
	promised       map[resident]address
	handedOver     map[resident]bool // the names that have not run since their host removed a network with a shared pool
	networkRemoved map[resident]bool // the same for all networks
	strayed        map[string]bool   // the hosts whose date is behind that of the others
}

// resident is a container's name on a network of one host.
type resident struct {
	place
	name string
}

// newClusterRunner starts the hosts. Each joins with a token of the one before.
func newClusterRunner(j *judge) *clusterRunner {
	r := &clusterRunner{
		judge: j, lan: newLAN(j.t, harness.UnderlayAddr(1)), hosts: map[string]*quickEngine{},
		model: newClusterModel(), promised: map[resident]address{}, handedOver: map[resident]bool{},
		networkRemoved: map[resident]bool{}, strayed: map[string]bool{},
	}
	for i, name := range clusterHosts {
		q := newQuickEngine(j.t, r.lan, name, harness.UnderlayAddr(i+1)+"/24")
		r.hosts[name] = q
		r.configure(name)
		if i > 0 {
			r.join(q, r.tokenOf(clusterHosts[i-1]))
		}
	}
	return r
}

// join does what weft cluster join does: it sets the token, and waits until another host answers. A host that has met
// nobody cannot be found once the token's host is off.
func (r *clusterRunner) join(q *quickEngine, token string) {
	q.plugin.settings = []string{token}
	q.setPlugin()
	waittest.For(r.t, "another host answers after the join", func() error {
		peers, err := r.peersOf(q)
		if err == nil && !slices.Contains(peers, reachablePeer) {
			return fmt.Errorf("no peer is reachable: %+v", peers)
		}
		return err
	})
}

// tokenOf returns the setting JOIN with which another host joins this one.
func (r *clusterRunner) tokenOf(host string) string {
	token, err := r.hosts[host].weftOutput("", "cluster", "token")
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.TrimSpace(token)
}

// configure does what a host's own configuration does at boot.
func (r *clusterRunner) configure(host string) {
	addDefaultRoute(r.t, r.hosts[host].host())
	if r.model.cableOut[host] {
		setCable(r.t, r.lan, host, "down")
	}
}

func (r *clusterRunner) possible(e Event) bool { return r.model.possible(e) }

// finish has nothing to do, because the harness checks only hosts with a real engine.
func (*clusterRunner) finish() {}

func (r *clusterRunner) step(e Event) error {
	if err := r.play(e); err != nil {
		return err
	}
	return r.check()
}

func (r *clusterRunner) hostOf(container string) *quickEngine {
	return r.hosts[r.model.containers[container].host]
}

func (r *clusterRunner) play(e Event) error {
	q := r.hosts[e.Host]
	switch e.Kind {
	case up:
		return r.createNetwork(e)
	case run, start, recreate, move:
		return r.startContainer(e)
	case oneOff:
		return r.runOneOff(place{e.Network, e.Host})
	case down:
		for _, name := range r.model.membersOf(place{e.Network, e.Host}) {
			q.remove(name)
		}
		q.removeNetwork(e.Network)
		r.noteHandOver(place{e.Network, e.Host})
	case stop:
		r.hostOf(e.Container).stop(e.Container)
	case remove:
		r.hostOf(e.Container).remove(e.Container)
	case pluginKilled:
		q.killPlugin()
	case pluginSet:
		q.setPlugin()
	case dockerRestarted:
		q.restart(true)
	case shutdown, powerCut:
		q.switchOff(e.Kind == shutdown)
	case boot:
		q.switchOn(func() { r.configure(e.Host) })
	case dateBack, dateForward:
		r.stepDates(e)
	case dateStrays:
		r.strayDate(e.Host)
	case cableOut:
		setCable(r.t, r.lan, e.Host, "down")
	case cableIn:
		setCable(r.t, r.lan, e.Host, "up")
	default:
		r.t.Fatalf("%s: unknown event", e)
	}
	r.model.apply(e)
	return nil
}

// withOtherHosts runs a command for a network, which may need the other hosts. A refusal is excused while one is away,
// except on cronOverlay: one-off containers take no host's share. Otherwise the command is repeated, because hosts that
// have just returned may not have met yet.
func (r *clusterRunner) withOtherHosts(network string, command func() error) (done bool, err error) {
	if !r.model.complete() && network != cronOverlay {
		done = command() == nil
		if !done {
			r.excused++
		}
		return done, nil
	}
	if err := r.eventually(command); err != nil {
		return false, violationf(commandsWork, "%v", err)
	}
	return true, nil
}

func (r *clusterRunner) createNetwork(e Event) error {
	if e.Network == cronOverlay { // A host gets its share from the hosts that it reaches now.
		if err := r.eventually(r.checkHostsMet); err != nil {
			return err
		}
	}
	config := clusterConfigOf(e.Network, e.Host)
	done, err := r.withOtherHosts(e.Network, func() error { return r.hosts[e.Host].createNetwork(config) })
	if done {
		r.model.apply(e)
	}
	return err
}

func (r *clusterRunner) startContainer(e Event) (err error) {
	if e.Kind == recreate || e.Kind == move {
		r.hostOf(e.Container).remove(e.Container)
	}
	r.model.apply(e)
	c, q := r.model.containers[e.Container], r.hostOf(e.Container)
	if err := r.settleHandOver(c.network); err != nil {
		return err
	}
	command := func() error {
		if e.Kind == start {
			return q.start(e.Container)
		}
		return q.run(e.Container, onNetwork(c.network))
	}
	_, known := r.promised[resident{c.place, e.Container}]
	if known || c.network == rangedOverlay {
		_ = command() // It needs no other host, so the next check reports a refusal.
		return nil
	}
	c.started, err = r.withOtherHosts(c.network, command)
	return err
}

func (r *clusterRunner) runOneOff(p place) error {
	if err := r.settleHandOver(p.network); err != nil {
		return err
	}
	name, q := r.nextGeneratedName(), r.hosts[p.host]
	done, err := r.withOtherHosts(p.network, func() error { return q.run(name, onNetwork(p.network)) })
	defer q.remove(name)
	if !done {
		return err
	}
	return r.checkNotTaken(resident{p, name}, q.inspect(name).addresses[p.network])
}
