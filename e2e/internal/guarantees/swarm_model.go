//go:build e2e

package guarantees

import (
	"maps"
	"slices"

	"pgregory.net/rapid"
)

// stackSpec is a network with the service db, and on an overlay also web. An event's network is the name of a stack.
type stackSpec struct {
	subnet     string // "" stands for the LAN, with addresses by DHCP
	closed     bool   // only webToDB is allowed
	dockerIPAM bool
	ipRange    string
	fixed      string // the address that web has with driver-opt=ip
}

// stacks has two stacks with one subnet, so that an open network can follow a closed one.
var stacks = map[string]stackSpec{
	"shop":   {subnet: "10.50.0.0/26", dockerIPAM: true, closed: true},
	"blog":   {subnet: "10.50.0.0/26"},
	"wiki":   {subnet: "10.51.0.0/24", dockerIPAM: true, ipRange: "10.51.0.0/26", fixed: "10.51.0.200"},
	"pihole": {},
}

func (s stackSpec) onLAN() bool { return s.subnet == "" }

var swarmNodes = []string{"node1", "node2", "node3"}

// swarmScenario is three managers on a LAN with a router.
var swarmScenario = scenario{
	networks: slices.Sorted(maps.Keys(stacks)),
	hosts:    swarmNodes,
	commands: []syntax{
		{kind: deploy, weight: 16, network: true},
		{kind: undeploy, weight: 2, network: true},
		{kind: redeploy, weight: 2, network: true},
		{kind: update, weight: 4, network: true, options: []string{stopFirst, startFirst}},
		{kind: scale, weight: 2, network: true},
		{kind: drain, weight: 2, host: true},
		{kind: activate, weight: 8, host: true},
	},
	incidents: []syntax{
		{kind: pluginKilled, weight: 2, host: true},
		{kind: dockerRestarted, weight: 2, host: true},
		{kind: shutdown, weight: 1, host: true},
		{kind: powerCut, weight: 1, host: true},
		{kind: boot, weight: 20, host: true},
	},
	commandsInARow: 4,
	newModel:       func() stateMachine { return newSwarmModel() },
	drawNetworks:   func(t *rapid.T) []string { return []string{"shop", "pihole", pick(t, []string{"blog", "wiki"})} },
}

// service is a service of a stack. Its role is "web" or "db", and also its group in a policy.
type service struct{ stack, role string }

func (s service) String() string { return s.stack + "_" + s.role }

func servicesOf(stack string) []service {
	if stacks[stack].onLAN() {
		return []service{{stack, "db"}}
	}
	return []service{{stack, "db"}, {stack, "web"}}
}

// pathTo returns the verdict for datagrams from a task of this service to another task.
func (s service) pathTo(other service) verdict {
	switch {
	case s.stack != other.stack && stacks[other.stack].onLAN(): // Docker gives tasks a way out, by docker_gwbridge.
		return mayBeOpen
	case s.stack != other.stack:
		return mustBeClosed
	case stacks[s.stack].closed && (s.role != "web" || other.role != "db"):
		return mustBeClosed
	default:
		return mustBeOpen
	}
}

// deployedStack is what the user has asked of a stack.
type deployedStack struct {
	version    int // each deploy and update has another
	scaledDown bool
}

// swarmModel is what exists in a swarm after the events so far.
type swarmModel struct {
	stacks   map[string]*deployedStack
	versions int
	off      map[string]bool // by node
	drained  string          // a node or ""
}

func newSwarmModel() *swarmModel {
	return &swarmModel{stacks: map[string]*deployedStack{}, off: map[string]bool{}}
}

func (m *swarmModel) nodesOn() []string {
	return slices.DeleteFunc(slices.Clone(swarmNodes), func(node string) bool { return m.off[node] })
}

// hasQuorum reports whether the swarm can accept commands and start tasks.
func (m *swarmModel) hasQuorum() bool { return len(m.nodesOn()) > len(swarmNodes)/2 }

func (m *swarmModel) services() []service {
	var all []service
	for _, stack := range slices.Sorted(maps.Keys(m.stacks)) {
		all = append(all, servicesOf(stack)...)
	}
	return all
}

func (m *swarmModel) replicas(s service) int {
	if s.role == "web" || m.stacks[s.stack].scaledDown {
		return 1
	}
	return 2
}

func (m *swarmModel) possible(e Event) bool {
	switch e.Kind {
	case boot:
		return m.off[e.Host]
	case shutdown, powerCut, pluginKilled, dockerRestarted: // In an empty swarm, they would only cost time.
		return !m.off[e.Host] && m.versions > 0
	case deploy:
		inTheWay := func(s service) bool { return stacks[s.stack].subnet == stacks[e.Network].subnet }
		return m.hasQuorum() && !slices.ContainsFunc(m.services(), inTheWay)
	case drain:
		return m.hasQuorum() && m.drained == ""
	case activate:
		return m.hasQuorum() && m.drained == e.Host
	default:
		return m.hasQuorum() && m.stacks[e.Network] != nil
	}
}

func (m *swarmModel) apply(e Event) {
	stack := m.stacks[e.Network]
	switch e.Kind {
	case deploy, redeploy:
		m.versions++
		m.stacks[e.Network] = &deployedStack{version: m.versions}
	case undeploy:
		delete(m.stacks, e.Network)
	case update:
		m.versions++
		stack.version = m.versions
	case scale:
		stack.scaledDown = !stack.scaledDown
	case drain:
		m.drained = e.Host
	case activate:
		m.drained = ""
	case shutdown, powerCut, boot:
		m.off[e.Host] = e.Kind != boot
	default: // The other events leave everything as it was.
	}
}

// drawSequence returns a blackout, or a redeploy that one node misses, with an update that gives it tasks again.
func (*swarmModel) drawSequence(t *rapid.T, networks []string) []Event {
	node, stack := pick(t, swarmNodes), pick(t, networks)
	missed := []Event{
		{Kind: deploy, Network: stack},
		{Kind: powerCut, Host: node},
		{Kind: redeploy, Network: stack},
		{Kind: boot, Host: node},
		{Kind: update, Network: stack, Option: stopFirst},
	}
	return pick(t, [][]Event{drawBlackout(t, swarmNodes), missed})
}
