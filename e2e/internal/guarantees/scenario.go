//go:build e2e

package guarantees

import (
	"slices"

	"pgregory.net/rapid"
)

// Way is a way to run a history.
type Way string

// These are the ways. The first two play the same histories, but time passes and the date changes only in the first.
const (
	Quick   Way = "quick"   // one host; the test makes the engine's calls
	Docker  Way = "docker"  // one host with a real engine
	Pinned  Way = "pinned"  // one host with a real engine before Docker 29, and weft address pin
	Cluster Way = "cluster" // three hosts that joined by token; the test makes the engines' calls
	Swarm   Way = "swarm"   // three managers with real engines
)

// scenarios returns those from which the seeds choose in turn. The model of the first one knows the events of all.
func (w Way) scenarios() []scenario {
	oneHost := []scenario{lanScenario, hostScenario, lanScenario}
	return map[Way][]scenario{
		Quick: oneHost, Docker: oneHost, Pinned: {pinnedScenario}, Cluster: {clusterScenario}, Swarm: {swarmScenario},
	}[w]
}

func (w Way) scenario() scenario { return w.scenarios()[0] }

func (w Way) canPlay(e Event) bool {
	if e.setsDate() {
		return w == Quick || w == Cluster
	}
	return w == Quick || !e.needsClock() && !e.needsQuickEngine()
}

// scenario says which histories there are.
type scenario struct {
	containers, networks, hosts []string
	commands, incidents         []syntax
	dateChanges                 []syntax // see [generator.withDateChanges]
	commandsInARow              int      // It makes commands more frequent than incidents, which take much longer.
	newModel                    func() stateMachine
	drawNetworks                func(*rapid.T) []string                     // It chooses the networks of one history.
	drawOpening                 func(t *rapid.T, networks []string) []Event // It may be nil.
}

// stateMachine is the part of a model that makes histories.
type stateMachine interface {
	// possible reports whether an event makes sense now.
	possible(Event) bool
	// apply records a possible event as if it succeeded.
	apply(Event)
	// drawSequence returns events that often follow each other in life, but seldom by chance. Some may be impossible.
	drawSequence(t *rapid.T, networks []string) []Event
}

// events returns all events of one kind.
func (sc scenario) events(s syntax) []Event {
	choices := func(used bool, words []string) []string {
		if !used {
			return []string{""}
		}
		return words
	}
	var all []Event
	for _, container := range choices(s.container, sc.containers) {
		for _, network := range choices(s.network, sc.networks) {
			for _, host := range choices(s.host, sc.hosts) {
				for _, option := range choices(s.options != nil, s.options) {
					all = append(all, Event{Kind: s.kind, Container: container, Network: network, Host: host, Option: option})
				}
			}
		}
	}
	return all
}

// allEvents returns every event that a history can contain.
func (w Way) allEvents() []Event {
	var all []Event
	for _, sc := range w.scenarios() {
		for _, s := range slices.Concat(sc.commands, sc.incidents, sc.dateChanges) {
			all = append(all, sc.events(s)...)
		}
	}
	return slices.DeleteFunc(all, func(e Event) bool { return !w.canPlay(e) })
}

// Labels returns the labels of all events, sorted.
func Labels(way Way) []string {
	var labels []string
	for _, e := range way.allEvents() {
		labels = append(labels, e.Label())
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}
