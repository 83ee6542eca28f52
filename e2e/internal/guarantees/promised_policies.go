//go:build e2e

package guarantees

import "slices"

// savedPolicies is the model of the policies that weft policy set has closed, and that outlive their networks. weft
// recognizes a network by a subnet that the user wrote, or by a container's name. Other networks may have these too.
type savedPolicies struct {
	// subnets says for the subnet of a removed network whether the next network there must be closed, or only may.
	subnets map[subnetOfTenant]bool
	// homes has the names that may have run under such a policy, each with the only network that it has been on since, or
	// with severalNetworks.
	homes map[string]string
	// awaited has the names that must find their network closed when they return to it.
	awaited map[string]bool
}

type subnetOfTenant struct{ subnet, tenant string }

const severalNetworks = "several"

func newSavedPolicies() savedPolicies {
	return savedPolicies{subnets: map[subnetOfTenant]bool{}, homes: map[string]string{}, awaited: map[string]bool{}}
}

// closedByCommand reports whether a network is closed although its options leave it open.
func (m *model) closedByCommand(network string) bool {
	return m.networks[network].closed && !catalog[network].closed
}

// savePolicy follows an event that the model does not contain yet.
func (m *model) savePolicy(e Event) {
	if m.losesRecords(e) {
		m.savedPolicies = newSavedPolicies()
	}
	if e.Kind != down {
		return
	}
	n, closed := m.networks[e.Network], m.closedByCommand(e.Network)
	if n.subnet != "" && (closed || n.maybeClosed) {
		m.subnets[subnetOfTenant{n.subnet, n.tenant}] = closed && !n.dockerIPAM
	}
	for _, name := range m.membersOf(e.Network) {
		m.awaited[name] = closed && !n.dockerIPAM && name != unnamed && m.containers[name].running && m.homes[name] == e.Network
	}
}

// restorePolicy follows an event that the model already contains.
func (m *model) restorePolicy(e Event) {
	n := m.networks[e.Network]
	switch e.Kind {
	case policySet:
		n.byCommand, n.maybeClosed = true, false
		for name, home := range m.homes {
			m.awaited[name] = m.awaited[name] && home != e.Network
		}
	case up:
		at := subnetOfTenant{n.subnet, n.tenant}
		if sure, saved := m.subnets[at]; saved && !n.closed {
			n.closed, n.byCommand, n.maybeClosed = sure, sure, !sure
		}
		delete(m.subnets, at)
	case run:
		if m.awaited[e.Container] && m.homes[e.Container] == e.Network {
			n.closed, n.byCommand, n.maybeClosed = true, true, false
		}
		delete(m.awaited, e.Container)
	default:
	}
	for range m.containers { // A policy can pass from one container to the next.
		for name, c := range m.containers {
			m.spreadPolicy(name, c)
		}
	}
}

// spreadPolicy lets a container's name get a policy from its networks, and take it to others.
func (m *model) spreadPolicy(name string, c *container) {
	mayHavePolicy := func(network string) bool { return m.closedByCommand(network) || m.networks[network].maybeClosed }
	if m.homes[name] == "" && !slices.ContainsFunc(c.networks, mayHavePolicy) {
		return
	}
	for _, network := range c.networks {
		if m.homes[name] == "" {
			m.homes[name] = network
		}
		if m.homes[name] != network {
			m.homes[name] = severalNetworks
		}
		if n := m.networks[network]; n.segment == ownBridge && !n.closed && !n.byCommand {
			n.maybeClosed = true
		}
	}
}

// mayBeRefused reports whether weft may be unable to tell which network of a container gets a saved policy.
func (m *model) mayBeRefused(name string) bool { return m.homes[name] == severalNetworks }

// unlessMaybeClosed weakens the verdict for an open path if its network may have got a saved policy.
func (m *model) unlessMaybeClosed(network string, open verdict) verdict {
	if m.networks[network].maybeClosed {
		return mayBeOpen
	}
	return open
}
