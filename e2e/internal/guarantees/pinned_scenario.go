//go:build e2e

package guarantees

import (
	"slices"

	"pgregory.net/rapid"
)

// pinnedScenario is hostScenario before Docker 29, where only a pinned address stays.
var pinnedScenario = scenario{
	containers:     containerNames,
	networks:       pinnableNetworks(networkNames()),
	commands:       pinnedCommands(),
	incidents:      hostIncidents,
	commandsInARow: 6,
	newModel:       func() stateMachine { return newModel() },
	drawNetworks: func(t *rapid.T) []string {
		onLAN := pick(t, []string{"dhcp", "range"})
		return append(pinnableNetworks(drawRivalNetworks(t)), onLAN)
	},
}

// pinnableNetworks keeps the networks that have --subnet and weft's IPAM, and need no container names. It keeps one
// bridge of each subnet, because the pins of several would fill the pool.
func pinnableNetworks(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		s := catalog[name]
		return s.subnet == "" || s.dockerIPAM || s.reserved != nil || s.closed || s.hostFirewall
	})
}

// pinnedCommands leaves out weft publish, whose ports return only with container names.
func pinnedCommands() []syntax {
	commands := slices.DeleteFunc(slices.Clone(hostCommands), func(s syntax) bool { return s.kind == publish || s.kind == unpublish })
	return append(commands, syntax{kind: pin, weight: 16, container: true}, syntax{kind: unpin, weight: 1, container: true})
}

// changesPins reports whether pin or unpin has anything to do.
func (m *model) changesPins(e Event) bool {
	return slices.ContainsFunc(m.containers[e.Container].networks, func(network string) bool {
		return m.pinned[attachment{e.Container, network}] == (e.Kind == unpin)
	})
}
