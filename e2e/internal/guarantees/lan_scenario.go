//go:build e2e

package guarantees

import (
	"maps"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// lanScenario is one host whose owner changes their mind, on a LAN where time passes and the neighbors change.
var lanScenario = scenario{
	containers:     containerNames,
	networks:       slices.Sorted(maps.Keys(catalog)),
	commands:       lanCommands,
	incidents:      lanIncidents,
	dateChanges:    dateSteps,
	commandsInARow: 3,
	newModel:       func() stateMachine { return storyModel{newModel()} },
	drawNetworks:   func(t *rapid.T) []string { return pick(t, lanSetups) },
	drawOpening:    drawLANOpening,
}

// lanSetups are the networks of one history. The first is created at once.
var lanSetups = [][]string{
	{"lan"}, {"lan"}, {"lan", "apps"}, {"lan", "dhcp-auto"}, {"dhcp", "wide"}, {"dhcp-fallback"},
	{"lan-dhcpv6"}, {"lan-slaac"}, {"wide"}, {"wide-ipv6"},
}

var (
	addressOptions = []string{ipFree, ipStatic, ipOf + "web", ipOf + "db", ipOf + "phone"}
	routerKinds    = []string{byClientID, byMAC, notAuthoritative, answersARP, slaacOnly}
	lanBootOptions = []string{"", routerLate, longOutage, newCardName, cardAdded, cardReplaced, cardLate, cardMissing}
)

var lanCommands = []syntax{
	{kind: up, weight: 6, network: true},
	{kind: down, weight: 1, network: true},
	{kind: run, weight: 10, container: true, network: true},
	{kind: run, weight: 8, container: true, network: true, options: append([]string{withMAC}, addressOptions...)},
	{kind: oneOff, weight: 2, network: true},
	{kind: job, weight: 2, network: true},
	{kind: stop, weight: 5, container: true},
	{kind: start, weight: 6, container: true},
	{kind: remove, weight: 5, container: true},
	{kind: recreate, weight: 3, container: true},
	{kind: rename, weight: 4, container: true},
	{kind: connect, weight: 2, container: true, network: true},
	{kind: disconnect, weight: 2, container: true, network: true},
	{kind: reserve, weight: 2, container: true, network: true, options: addressOptions},
	{kind: forget, weight: 3, container: true, network: true},
	{kind: declareStatic, weight: 1, network: true},
	{kind: releaseRemoved, weight: 1},
}

var lanIncidents = []syntax{
	{kind: timePasses, weight: 8, options: []string{minutes, hours}},
	{kind: pluginKilled, weight: 3},
	{kind: pluginSet, weight: 1},
	{kind: pluginReinstalled, weight: 1},
	{kind: dockerRestarted, weight: 1},
	{kind: dockerKilled, weight: 1},
	{kind: reboot, weight: 2, options: lanBootOptions},
	{kind: powerCut, weight: 2, options: lanBootOptions},
	{kind: cardRenamed, weight: 2},
	{kind: routerReset, weight: 1},
	{kind: routerReplaced, weight: 2, options: routerKinds},
	{kind: routerMoved, weight: 2},
	{kind: routerReserves, weight: 1, container: true, options: []string{"", withMAC}},
	{kind: prefixChanges, weight: 2},
	{kind: phoneJoins, weight: 2},
	{kind: phoneSleeps, weight: 3},
	{kind: printerTakes, weight: 3, container: true, options: []string{"", slowly, overIPv6}},
	{kind: devicesLeave, weight: 2},
	{kind: leaseTaken, weight: 1, container: true},
	// Only stories and openings have these. Each start without a server takes seconds, so an outage must end soon.
	{kind: routerFull},
	{kind: lastRelease},
	{kind: upgrade},
	// Only saved histories have this, because the second host takes seconds.
	{kind: oldHostReturns, container: true, options: []string{"", unplugged}},
}

// stories are what happens in homes. A and B stand for two names, NET for a network, and a|b for one of these words, of
// which "-" is none. Before a story, A runs on NET.
var stories = []string{
	// The owner changes their mind.
	"remove A; run A NET ip-free; recreate A",
	"stop A; reserve A NET ip-free; start A; stop A; remove B; run B NET ip-of-A; remove B; forget A NET",
	"remove|stop A; remove B; run B NET ip-of-A; start A",
	"remove A; run A NET ip-free; remove B; stop A; rename A; start B",
	"down NET; up NET; run B NET ip-of-A|-; run A NET",
	"stop A; remove B; reserve B NET ip-of-A; run B NET; start A; stop B; forget B NET",
	"remove A; forget A NET; job NET; run A NET",
	"run B NET; recreate B; stop B; remove A; release-removed; start B",
	"remove A; run A NET ip-static; static NET; plugin-killed|-; start A; time-passes hours; " +
		"remove A; reserve A NET ip-static; run A NET; down NET; up NET; run A NET",
	"remove A; router-reserves|- A mac; run A NET mac; plugin-killed|-; time-passes hours; recreate A",
	"remove B; run B NET ip-of-A; remove B",
	// Time passes.
	"plugin-killed; stop A; router-off; start A; run B NET; router-on; time-passes minutes; recreate B",
	"plugin-killed|plugin-set|power-cut|card-renamed; time-passes hours; time-passes hours",
	"time-passes hours; time-passes hours; stop A; plugin-killed|power-cut; router-off; start A; router-on; time-passes minutes",
	"stop A; time-passes hours; time-passes hours; router-off; start A; router-on; start A",
	"stop A; time-passes hours; time-passes hours; phone-joins|-; start A",
	"router-off; time-passes hours; time-passes|- hours; router-on; time-passes hours",
	"power-cut|reboot long-outage; time-passes minutes",
	// Neighbors take addresses.
	"stop A; printer-takes A; start A; job NET; devices-leave",
	"stop A; printer-takes A ipv6; start A; devices-leave",
	"stop A; printer-takes A slowly; start A; start A; devices-leave",
	"stop A; time-passes minutes; printer-takes A slowly; start A; devices-leave",
	"stop A; cable-out; printer-takes A slowly; cable-in; start A; devices-leave",
	"remove A; remove B; printer-takes A slowly|-; run B NET ip-of-A; devices-leave; remove B",
	"stop A; cable-out; printer-takes A; start A; cable-in; start A; devices-leave",
	"phone-joins; phone-sleeps; remove B; run B NET ip-of-phone; devices-leave; start B",
	"lease-taken A; start A; devices-leave",
	"lease-taken A; phone-sleeps; plugin-killed|-; router-off; start A; router-on; devices-leave",
	// The router changes.
	"stop A; router-full; start A; job NET; devices-leave",
	"router-moved; recreate A; plugin-killed|reboot; recreate A",
	"router-reset; job NET; time-passes hours",
	"stop A; router-reserves A; start A; time-passes hours",
	"prefix-changes; recreate A",
	// The cards change.
	"reboot card-added; power-cut card-missing; start A",
	"card-renamed; down NET; up NET; run B NET; run A NET",
	"reboot card-added; reboot new-card-name|card-missing; start A; time-passes hours",
	"reboot card-added; card-renamed; recreate A; time-passes hours",
	"power-cut card-replaced|card-late; reboot|- new-card-name",
}

// storyModel is a model whose sequences are stories.
type storyModel struct{ *model }

// possible lets any container be started: only the runner knows which ones were refused, or stopped after a conflict.
func (s storyModel) possible(e Event) bool {
	return s.model.possible(e) || e.Kind == start && s.containers[e.Container] != nil
}

func (storyModel) drawSequence(t *rapid.T, networks []string) []Event {
	// Most stories are about a service, which has run before or for a while.
	const before = "up NET; remove|- A; run A NET; start A; recreate|- A; time-passes|- minutes; "
	return drawStory(t, before+pick(t, stories), pick(t, networks))
}

func drawLANOpening(t *rapid.T, networks []string) []Event {
	const withUpgrade = "last-release; up NET; run A NET; run B NET; run " + unnamed + " NET; stop|remove|- B; down|-|-|- NET; " +
		"upgrade; reboot|power-cut|-; up NET; run B NET; start B"
	withRouter := "router-replaced " + strings.Join(routerKinds, "|") + "; up NET"
	return drawStory(t, pick(t, []string{withUpgrade, withRouter, withRouter}), networks[0])
}

// drawStory fills in a story. It leaves out the events whose kind is "-".
func drawStory(t *rapid.T, story, network string) []Event {
	name := pick(t, []string{"web", "db"})
	story = strings.NewReplacer("A", name, "B", otherName(name), "NET", network).Replace(story)
	var events []Event
	for line := range strings.SplitSeq(story, ";") {
		var e Event
		for i, choices := range strings.Fields(line) {
			switch word := pick(t, strings.Split(choices, "|")); {
			case i == 0:
				e.Kind = Kind(word)
			case word == network:
				e.Network = word
			case slices.Contains(containerNames, word):
				e.Container = word
			case word != "-":
				e.Option = word
			}
		}
		if e.Kind != "-" {
			events = append(events, e)
		}
	}
	return events
}
