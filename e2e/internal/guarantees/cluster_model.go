//go:build e2e

package guarantees

import (
	"fmt"
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// These are the networks of a cluster.
const (
	sharedOverlay = "blue"   // as weft network create --overlay makes it
	closedOverlay = "shop"   // the same with webToDB
	rangedOverlay = "ranges" // each host has a range of its own
	sharedLAN     = "lan"    // macvlan, with one pool for all hosts
	cronOverlay   = "cron"   // a small overlay that has only one-off containers
)

// webToDB is the only rule of the closed networks in a cluster and in a swarm.
const webToDB = "web -> db udp 80"

var (
	clusterHosts    = []string{"host1", "host2", "host3"}
	clusterNetworks = []string{sharedOverlay, closedOverlay, rangedOverlay, sharedLAN, cronOverlay}
)

// clusterScenario is three hosts that share networks. A container's name is on one host at a time.
var clusterScenario = scenario{
	containers: []string{"web", "db", "cache", "queue"},
	networks:   clusterNetworks,
	hosts:      clusterHosts,
	commands: []syntax{
		{kind: up, weight: 12, network: true, host: true},
		{kind: down, weight: 1, network: true, host: true},
		{kind: run, weight: 14, container: true, network: true, host: true},
		{kind: oneOff, weight: 3, network: true, host: true},
		{kind: stop, weight: 2, container: true},
		{kind: start, weight: 8, container: true},
		{kind: remove, weight: 1, container: true},
		{kind: recreate, weight: 2, container: true},
		{kind: move, weight: 3, container: true, host: true},
	},
	incidents: []syntax{
		{kind: pluginKilled, weight: 2, host: true},
		{kind: pluginSet, weight: 1, host: true},
		{kind: dockerRestarted, weight: 1, host: true},
		{kind: shutdown, weight: 1, host: true},
		{kind: powerCut, weight: 2, host: true},
		{kind: boot, weight: 12, host: true},
		{kind: cableOut, weight: 1, host: true},
		{kind: cableIn, weight: 20, host: true},
	},
	dateChanges:    append([]syntax{{kind: dateStrays, weight: 1, host: true}}, dateSteps...),
	commandsInARow: 6,
	newModel:       func() stateMachine { return newClusterModel() },
	drawNetworks:   drawClusterNetworks,
}

// drawClusterNetworks chooses the networks for single commands. Only [drawCronJobs] uses cronOverlay.
func drawClusterNetworks(t *rapid.T) []string {
	return shuffled(t, []string{sharedOverlay, closedOverlay, rangedOverlay, sharedLAN})[:2]
}

// clusterConfigOf returns what a user types for a network on a host.
func clusterConfigOf(network, host string) networkConfig {
	number := 40 + slices.Index(clusterNetworks, network)
	c := networkConfig{
		name:        network,
		subnet:      fmt.Sprintf("10.%d.0.0/26", number),
		gateway:     fmt.Sprintf("10.%d.0.1", number),
		options:     map[string]string{"mode": "overlay", "vni": fmt.Sprint(number)},
		ipamOptions: map[string]string{"space": network},
	}
	switch network {
	case closedOverlay:
		c.subnet = fmt.Sprintf("10.%d.0.0/28", number) // so small that a few containers fill the share of a host
		c.options["policy"] = policyClosed
		c.options["allow"] = webToDB
		c.groups = true
	case cronOverlay:
		c.subnet = fmt.Sprintf("10.%d.0.0/28", number)
	case rangedOverlay:
		first := 10 * (1 + slices.Index(clusterHosts, host))
		c.ipamOptions = map[string]string{"range": fmt.Sprintf("10.%d.0.%d-%d", number, first, first+5)}
	case sharedLAN:
		c.subnet = lanSubnet
		c.gateway = harness.Client4
		c.options = map[string]string{"mode": "macvlan", "parent": firstCard}
		c.ipamOptions["range"] = "198.51.100.128/26"
	}
	return c
}

// place is a network on a host.
type place struct{ network, host string }

type clusterContainer struct {
	place
	started bool // it runs whenever its host is on
}

// clusterModel is what exists in a cluster after the events so far.
type clusterModel struct {
	networks      map[place]bool
	containers    map[string]*clusterContainer
	off, cableOut map[string]bool // by host

	// Together, these could put the hosts more than an hour apart.
	dateHasStrayed, dateWentBackAnHour bool
}

func newClusterModel() *clusterModel {
	return &clusterModel{networks: map[place]bool{}, containers: map[string]*clusterContainer{}, off: map[string]bool{}, cableOut: map[string]bool{}}
}

func (m *clusterModel) containersThat(match func(*clusterContainer) bool) []string {
	names := slices.Sorted(maps.Keys(m.containers))
	return slices.DeleteFunc(names, func(name string) bool { return !match(m.containers[name]) })
}

func (m *clusterModel) runningContainers() []string {
	return m.containersThat(func(c *clusterContainer) bool { return c.started && !m.off[c.host] })
}

func (m *clusterModel) membersOf(p place) []string {
	return m.containersThat(func(c *clusterContainer) bool { return c.place == p })
}

// complete reports whether all hosts can reach each other.
func (m *clusterModel) complete() bool {
	return !slices.ContainsFunc(clusterHosts, func(host string) bool { return m.off[host] || m.cableOut[host] })
}

func (m *clusterModel) possible(e Event) bool {
	c, exists := m.containers[e.Container]
	if m.off[e.Host] || exists && m.off[c.host] {
		return e.Kind == boot
	}
	hasNetwork := m.networks[place{e.Network, e.Host}]
	switch e.Kind {
	case up:
		getsShare := m.complete() || e.Network != cronOverlay // The promise for cron jobs needs that.
		return !hasNetwork && getsShare
	case down, oneOff:
		return hasNetwork
	case run:
		return hasNetwork && !exists && e.Network != cronOverlay
	case stop, start:
		return exists && c.started == (e.Kind == stop)
	case remove, recreate:
		return exists
	case move:
		return exists && c.host != e.Host && m.networks[place{c.network, e.Host}]
	case cableOut, cableIn:
		return m.cableOut[e.Host] == (e.Kind == cableIn)
	case dateStrays:
		return !m.dateWentBackAnHour
	case dateBack:
		return e.Option != anHour || !m.dateHasStrayed
	default:
		return e.Kind != boot
	}
}

func (m *clusterModel) apply(e Event) {
	c, p := m.containers[e.Container], place{e.Network, e.Host}
	switch e.Kind {
	case up:
		m.networks[p] = true
	case down:
		for _, name := range m.membersOf(p) {
			delete(m.containers, name)
		}
		delete(m.networks, p)
	case run:
		m.containers[e.Container] = &clusterContainer{place: p, started: true}
	case stop, start, recreate:
		c.started = e.Kind != stop
	case remove:
		delete(m.containers, e.Container)
	case move:
		c.host = e.Host
		c.started = true
	case shutdown, powerCut, boot:
		m.off[e.Host] = e.Kind != boot
	case cableOut, cableIn:
		m.cableOut[e.Host] = e.Kind == cableOut
	case dateStrays:
		m.dateHasStrayed = true
	case dateBack:
		m.dateWentBackAnHour = m.dateWentBackAnHour || e.Option == anHour
	default: // The other events leave everything as it was.
	}
}

func (m *clusterModel) drawSequence(t *rapid.T, networks []string) []Event {
	sequences := [][]Event{drawBlackout(t, clusterHosts), m.drawRedeploy(t, pick(t, networks)), m.drawDrain(t), drawCronJobs(t)}
	return pick(t, sequences)
}

// drawRedeploy takes a project down on some hosts, and brings it up on all in another order.
func (m *clusterModel) drawRedeploy(t *rapid.T, network string) []Event {
	var events []Event
	for _, host := range shuffled(t, clusterHosts)[:pick(t, []int{1, len(clusterHosts)})] {
		events = append(events, Event{Kind: down, Network: network, Host: host})
	}
	for _, host := range shuffled(t, clusterHosts) {
		events = append(events, Event{Kind: up, Network: network, Host: host})
		for _, name := range shuffled(t, m.membersOf(place{network, host})) {
			events = append(events, Event{Kind: run, Container: name, Network: network, Host: host})
		}
	}
	return events
}

// drawCronJobs runs more one-off containers on one host than the pool has addresses. Then that host dies, and another
// one runs a job.
func drawCronJobs(t *rapid.T) []Event {
	const jobs = 14
	var events []Event
	for _, host := range shuffled(t, clusterHosts) {
		events = append(events, Event{Kind: up, Network: cronOverlay, Host: host})
	}
	hosts := shuffled(t, clusterHosts)
	busy, other := hosts[0], hosts[1]
	for range jobs {
		events = append(events, Event{Kind: oneOff, Network: cronOverlay, Host: busy})
	}
	return append(events,
		Event{Kind: powerCut, Host: busy},
		Event{Kind: oneOff, Network: cronOverlay, Host: other},
		Event{Kind: boot, Host: busy},
	)
}

// drawDrain moves the containers off a host, reboots it, and moves them back.
func (m *clusterModel) drawDrain(t *rapid.T) []Event {
	hosts := shuffled(t, clusterHosts)
	drained, other := hosts[0], hosts[1]
	var away, back []Event
	for _, name := range m.containersThat(func(c *clusterContainer) bool { return c.host == drained }) {
		away = append(away, Event{Kind: move, Container: name, Host: other})
		back = append(back, Event{Kind: move, Container: name, Host: drained})
	}
	return slices.Concat(away, []Event{{Kind: shutdown, Host: drained}, {Kind: boot, Host: drained}}, back)
}

// path returns the verdict for datagrams between two running containers.
func (m *clusterModel) path(from, to string) verdict {
	sender, receiver := m.containers[from], m.containers[to]
	unplugged := m.cableOut[sender.host] || m.cableOut[receiver.host]
	switch {
	case from == to:
		return mayBeOpen
	case sender.network == closedOverlay && receiver.network == sharedLAN: // With a policy, weft itself is the way out.
		return mayBeOpen
	case sender.network != receiver.network:
		return mustBeClosed
	case sender.network == closedOverlay && (from != "web" || to != "db"):
		return mustBeClosed
	case unplugged && (sender.host != receiver.host || sender.network == sharedLAN): // A macvlan follows its parent's carrier.
		return mayBeOpen
	default:
		return mustBeOpen
	}
}

// pathFromLAN returns the verdict for datagrams from the router to a running container.
func (m *clusterModel) pathFromLAN(to string) verdict {
	c := m.containers[to]
	if c.network == sharedLAN && !m.cableOut[c.host] {
		return mustBeOpen
	}
	return mustBeClosed
}
