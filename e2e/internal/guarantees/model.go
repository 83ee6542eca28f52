//go:build e2e

package guarantees

import (
	"slices"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// model is what exists after the events so far.
type model struct {
	lanModel
	storedPolicies
	networks   map[string]*networkSpec // as weft policy set has left them
	containers map[string]*container
	published  map[string]bool     // the names for which weft publish was typed, and not weft unpublish
	pinned     map[attachment]bool // a pin outlives its container, as a line of a Compose file does

	card                             string // the name of the host's network card
	routerOff, cableOut, vlanMissing bool
	firewall                         bool // the host has a firewall that drops forwarded packets
}

type container struct {
	containerConfig
	chosenIP        bool // it has --ip, whose value only the runner knows
	running         bool
	refused         bool // its last start failed; Docker may try again when it starts itself
	unknownToEngine bool // it has run since before the plugin was installed, so Docker cannot connect or disconnect it
}

// These are the names that the host's card has in turn.
const (
	firstCard  = "eth0"
	secondCard = "enp1s0"
)

func newModel() *model {
	return &model{
		networks: map[string]*networkSpec{}, containers: map[string]*container{}, published: map[string]bool{}, card: firstCard,
		pinned: map[attachment]bool{}, routerKind: byClientID, routerAddress: harness.Client4,
		storedPolicies: newStoredPolicies(),
	}
}

func (c *container) isOn(network string) bool { return slices.Contains(c.networks, network) }

func (c *container) isOnSegment(s segment) bool {
	return slices.ContainsFunc(c.networks, func(name string) bool { return catalog[name].segment == s })
}

// gatewayNetwork returns the network with the container's default route and its published ports, or "".
func (c *container) gatewayNetwork() string {
	for _, name := range c.networks {
		if !catalog[name].internal {
			return name
		}
	}
	return ""
}

// membersOf returns the containers of a network, running or not.
func (m *model) membersOf(network string) []string {
	return m.containersThat(func(c *container) bool { return c.isOn(network) })
}

func (m *model) runningContainers() []string {
	return m.containersThat(func(c *container) bool { return c.running })
}

func (m *model) containersThat(match func(*container) bool) []string {
	var names []string
	for _, name := range containerNames {
		if c := m.containers[name]; c != nil && match(c) {
			names = append(names, name)
		}
	}
	return names
}

func (m *model) routerAnswers() bool { return !m.routerOff && !m.cableOut }

// losesRecords reports whether an event uninstalls weft for good: without networks, it leaves no copy of its records.
func (m *model) losesRecords(e Event) bool {
	return e.Kind == pluginReinstalled && len(m.networks) == 0
}

// possible reports whether an event makes sense now.
func (m *model) possible(e Event) bool {
	if !m.possibleOnLAN(e) {
		return false
	}
	n, c := m.networks[e.Network], m.containers[e.Container]
	running := c != nil && c.running
	switch e.Kind {
	case up:
		return n == nil && m.canCreate(catalog[e.Network])
	case down: // A chosen subnet would stay taken, until weft network forget.
		return n != nil && (e.Option != whileKilled || n.segment == ownBridge && n.subnet == "")
	case oneOff:
		return n != nil
	case policySet:
		return m.canSetPolicy(e)
	case run:
		return n != nil && c == nil && (e.Option != withPort || n.segment != guestVLAN)
	case stop:
		return running
	case start:
		return c != nil && !running
	case remove:
		return c != nil
	case recreate:
		return c != nil && e.Container != unnamed
	case connect:
		return n != nil && running && c.canConnect(e.Network)
	case disconnect:
		return running && !c.unknownToEngine && c.isOn(e.Network) && len(c.networks) > 1
	case publish:
		return running && c.gatewayNetwork() != "" && !c.isOnSegment(homeLAN) && !c.isOnSegment(guestVLAN)
	case unpublish:
		return m.published[e.Container]
	case pin:
		return running && m.changesPins(e)
	case unpin: // The container restarts, and may need a new lease.
		return running && m.changesPins(e) && m.routerAnswers()
	case routerOff, routerReset:
		return !m.routerOff
	case routerOn:
		return m.routerOff
	case cableOut:
		return !m.cableOut
	case cableIn:
		return m.cableOut
	case vlanMissing: // Linux deletes the interfaces of running containers with their parent.
		users := m.containersThat(func(c *container) bool { return c.running && c.isOnSegment(guestVLAN) })
		return !m.vlanMissing && len(users) == 0
	case vlanBack:
		return m.vlanMissing
	default:
		return true
	}
}

func (m *model) canCreate(s networkSpec) bool {
	for _, other := range m.networks {
		if s.excludes(*other) {
			return false
		}
	}
	return s.segment != guestVLAN || !m.vlanMissing
}

func (c *container) canConnect(network string) bool {
	s := catalog[network]
	if c.unknownToEngine || c.isOn(network) || c.givenPort && s.segment == guestVLAN {
		return false
	}
	return !slices.ContainsFunc(c.networks, func(name string) bool { return s.overlaps(catalog[name]) })
}

// apply records a possible event as if it succeeded.
func (m *model) apply(e Event) {
	c := m.containers[e.Container]
	switch e.Kind {
	case up:
		m.networks[e.Network] = new(catalog[e.Network])
		m.firewall = m.firewall || catalog[e.Network].hostFirewall
	case down:
		for _, name := range m.membersOf(e.Network) {
			delete(m.containers, name)
		}
		delete(m.networks, e.Network)
	case run:
		config := containerConfig{networks: []string{e.Network}, givenPort: e.Option == withPort}
		m.containers[e.Container] = &container{containerConfig: config, running: true}
	case stop:
		c.running = false
	case start, recreate:
		c.running = true
		c.unknownToEngine = false
	case remove:
		delete(m.containers, e.Container)
	case connect:
		c.networks = append(c.networks, e.Network)
		slices.Sort(c.networks)
	case disconnect:
		c.networks = slices.DeleteFunc(c.networks, func(name string) bool { return name == e.Network })
	case publish, unpublish:
		m.published[e.Container] = e.Kind == publish
	case pin, unpin:
		for _, network := range c.networks {
			m.pinned[attachment{e.Container, network}] = e.Kind == pin
		}
	case pluginReinstalled:
		if m.losesRecords(e) {
			clear(m.pinned)
		}
		for _, c := range m.containers {
			c.unknownToEngine = true
		}
	case dockerRestarted, dockerKilled, reboot, powerCut:
		m.applyRestart(e.Option)
	case routerOff, routerOn:
		m.routerOff = e.Kind == routerOff
	case cableOut, cableIn:
		m.cableOut = e.Kind == cableOut
	case vlanMissing, vlanBack:
		m.vlanMissing = e.Kind == vlanMissing
	case cardRenamed:
		m.card = otherCardName(m.card)
	default: // The other events leave everything as it was.
	}
	m.applyToPolicies(e)
	m.applyOnLAN(e)
}

func (m *model) applyRestart(option string) {
	for _, c := range m.containers {
		c.unknownToEngine = false
	}
	switch option {
	case routerLate, longOutage:
		m.routerOff = false
	case withoutVLAN:
		m.vlanMissing = true
	case cardAdded:
		m.twoCards = true
	case cardReplaced:
		m.replacedCards++
	case newCardName, cardMissing:
		m.card = otherCardName(m.card)
	}
}

func otherCardName(card string) string {
	if card == firstCard {
		return secondCard
	}
	return firstCard
}
