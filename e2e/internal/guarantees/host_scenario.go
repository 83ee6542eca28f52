//go:build e2e

package guarantees

import (
	"slices"

	"pgregory.net/rapid"
)

// hostScenario is one host on a LAN with a router.
var hostScenario = scenario{
	containers:     containerNames,
	networks:       networkNames(),
	commands:       hostCommands,
	incidents:      hostIncidents,
	dateChanges:    dateSteps,
	commandsInARow: 6,
	newModel:       func() stateMachine { return newModel() },
	drawNetworks:   drawRivalNetworks,
}

var bootOptions = []string{"", routerLate, withoutVLAN, newCardName}

// hostCommands are what users type every day.
var hostCommands = []syntax{
	{kind: up, weight: 8, network: true},
	{kind: down, weight: 2, network: true, options: []string{"", whileKilled}},
	{kind: policySet, weight: 3, network: true, options: []string{policyClosed, policyOpen, policyForget}},
	{kind: run, weight: 14, container: true, network: true, options: []string{"", withPort}},
	{kind: oneOff, weight: 6, network: true},
	{kind: stop, weight: 4, container: true},
	{kind: start, weight: 8, container: true},
	{kind: remove, weight: 2, container: true},
	{kind: recreate, weight: 3, container: true},
	{kind: connect, weight: 5, container: true, network: true},
	{kind: disconnect, weight: 5, container: true, network: true},
	{kind: publish, weight: 6, container: true},
	{kind: unpublish, weight: 1, container: true},
}

// hostIncidents are what happens to the host and its LAN.
var hostIncidents = []syntax{
	{kind: pluginKilled, weight: 2},
	{kind: pluginSet, weight: 1},
	{kind: pluginReinstalled, weight: 1},
	{kind: dockerRestarted, weight: 1},
	{kind: dockerKilled, weight: 1},
	{kind: reboot, weight: 2, options: bootOptions},
	{kind: powerCut, weight: 2, options: bootOptions},
	{kind: routerOff, weight: 1},
	{kind: routerOn, weight: 12},
	{kind: routerReset, weight: 1},
	{kind: cableOut, weight: 1},
	{kind: cableIn, weight: 12},
	{kind: vlanMissing, weight: 1},
	{kind: vlanBack, weight: 8},
	{kind: cardRenamed, weight: 1},
}

// drawRivalNetworks chooses two networks that compete, and two others. With more, they would seldom meet.
func drawRivalNetworks(t *rapid.T) []string {
	rivals := shuffled(t, pick(t, families))[:2]
	others := shuffled(t, networkNames())[:2]
	return slices.Concat(rivals, others)
}

// drawSequence takes some projects down, brings projects up in another order, and runs the containers again.
func (m *model) drawSequence(t *rapid.T, networks []string) []Event {
	var events, runs []Event
	for _, name := range m.runningContainers() {
		runs = append(runs, Event{Kind: run, Container: name, Network: pick(t, m.containers[name].networks)})
	}
	projects := shuffled(t, networks)[:pick(t, []int{1, 2, len(networks)})]
	for _, name := range projects {
		events = append(events, Event{Kind: down, Network: name})
	}
	for _, name := range shuffled(t, projects) {
		events = append(events, Event{Kind: up, Network: name})
	}
	return append(events, shuffled(t, runs)...)
}
