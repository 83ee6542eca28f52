//go:build e2e

package guarantees

import (
	"cmp"
	"slices"
)

// verdict says what is promised about a path.
type verdict int

const (
	mustBeClosed verdict = iota
	mayBeOpen
	mustBeOpen
	oneMustBeOpen // among the paths to the tasks behind a service address
)

// These parties send and receive beside the containers.
const (
	hostParty   = "the host"
	routerParty = "the router"
	cameraParty = "the camera on the VLAN"
)

// overCable is the verdict for an open path that needs the card's carrier.
func (m *model) overCable() verdict {
	if m.cableOut {
		return mayBeOpen
	}
	return mustBeOpen
}

// pathToNetwork judges the path from a party to an unpublished port of a container on a network.
func (m *model) pathToNetwork(from, network string) verdict {
	n, sender := m.networks[network], m.containers[from]
	member := sender != nil && sender.isOn(network)
	switch {
	case n.segment == homeLAN:
		return m.pathToLAN(from)
	case n.segment == guestVLAN:
		return m.pathToVLAN(from)
	case n.closed:
		return mustBeClosed
	case member, from == hostParty && n.tenant == "":
		return mustBeOpen
	default:
		return mustBeClosed
	}
}

// pathToLAN judges the path from a party to the router or to a container on the LAN.
func (m *model) pathToLAN(from string) verdict {
	sender := m.containers[from]
	switch {
	case from == hostParty, from == routerParty:
		return m.overCable()
	case from == cameraParty, sender.isOnSegment(guestVLAN), sender.gatewayNetwork() == "":
		return mustBeClosed
	default:
		return m.overCable()
	}
}

// pathToVLAN judges the path from a party to the camera or to a container on the VLAN.
func (m *model) pathToVLAN(from string) verdict {
	sender := m.containers[from]
	if from == cameraParty || sender != nil && sender.isOnSegment(guestVLAN) {
		return mustBeOpen
	}
	return mustBeClosed
}

// admitsClients reports whether the LAN reaches the ports that are published on a network.
func (m *model) admitsClients(network string) bool {
	n := m.networks[network]
	return n != nil && !n.closed && !n.hostFirewall && !n.internal && n.tenant == ""
}

// pathToGivenPort judges the path from the LAN to a container's port of -p.
func (m *model) pathToGivenPort(name string) verdict {
	c := m.containers[name]
	if c.givenPort && m.admitsClients(c.gatewayNetwork()) {
		return m.overCable()
	}
	return mustBeClosed
}

// addedPortGrant is what the user has allowed with weft publish for one container name.
type addedPortGrant struct {
	// exposed has the networks on which the port may exist, by networkIdentity. The value says whether the user has let
	// the LAN reach it there.
	exposed map[string]bool
	// promisedOn is the network on which the port must exist while that is the container's only one, or "".
	promisedOn string
}

// addedPorts is the model of weft publish, by container name.
type addedPorts map[string]*addedPortGrant

// networkIdentity returns what tells a network from others after down and up. Docker gives a plugin no name, so that is
// its LAN, or the subnet that the user wrote.
func networkIdentity(network string) string {
	switch catalog[network].segment {
	case homeLAN:
		return "the LAN"
	case guestVLAN:
		return "the VLAN"
	default:
		return cmp.Or(catalog[network].subnet, network)
	}
}

// after follows an event that the model already contains.
func (p addedPorts) after(m *model, e Event) {
	switch e.Kind {
	case publish:
		if p[e.Container] == nil {
			p[e.Container] = &addedPortGrant{exposed: map[string]bool{}}
		}
		p[e.Container].publish(m, m.containers[e.Container])
	case unpublish:
		delete(p, e.Container)
	default:
		for name, grant := range p {
			grant.follow(m, name, e)
		}
	}
}

func (g *addedPortGrant) publish(m *model, c *container) {
	for _, network := range c.networks {
		id := networkIdentity(network)
		g.exposed[id] = g.exposed[id] || m.admitsClients(c.gatewayNetwork())
	}
	g.promisedOn = ""
	if len(c.networks) == 1 && !catalog[c.networks[0]].dockerIPAM && m.admitsClients(c.networks[0]) {
		g.promisedOn = c.networks[0]
	}
}

func (g *addedPortGrant) follow(m *model, name string, e Event) {
	id := networkIdentity(e.Network)
	_, granted := g.exposed[id]
	c := m.containers[name]
	switch {
	case e.Kind == policySet && granted && m.networks[e.Network] != nil:
		g.exposed[id] = m.admitsClients(e.Network)
		g.promisedOn = ""
	case e.Kind == down && granted && id == e.Network: // Only its name identified it.
		delete(g.exposed, id)
		g.promisedOn = ""
	case e.Kind == up && granted && (e.Network != g.promisedOn || catalog[e.Network].closed):
		g.promisedOn = ""
	case e.Kind == connect && e.Container == name, m.losesRecords(e):
		g.promisedOn = ""
	}
	if n := m.networks[g.promisedOn]; n != nil && n.closed {
		g.promisedOn = ""
	}
	if c != nil {
		g.spread(c)
	}
}

// spread lets the port move between the networks of its container, as the default route does.
func (g *addedPortGrant) spread(c *container) {
	granted, exposed := false, false
	for _, network := range c.networks {
		open, ok := g.exposed[networkIdentity(network)]
		granted = granted || ok
		exposed = exposed || open
	}
	if !granted {
		return
	}
	for _, network := range c.networks {
		g.exposed[networkIdentity(network)] = exposed
	}
}

// path judges the path from the LAN to a container's port of weft publish.
func (p addedPorts) path(m *model, name string) verdict {
	c, grant := m.containers[name], p[name]
	if grant == nil {
		return mustBeClosed
	}
	open := func(network string) bool { return m.admitsClients(network) && grant.exposed[networkIdentity(network)] }
	switch {
	case !slices.ContainsFunc(c.networks, open):
		return mustBeClosed
	case slices.Equal(c.networks, []string{grant.promisedOn}):
		return m.overCable()
	default:
		return mayBeOpen
	}
}
