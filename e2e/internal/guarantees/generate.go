//go:build e2e

package guarantees

import (
	"slices"

	"pgregory.net/rapid"
)

// Generate returns the history of a seed. It assumes that every command succeeds; [Run] skips the events that an
// excused refusal has made impossible.
func Generate(way Way, seed, length int) History {
	return rapid.Custom(func(t *rapid.T) History {
		scenarios := way.scenarios()
		g := newGenerator(way, scenarios[seed%len(scenarios)])
		g.scenario.networks = g.scenario.drawNetworks(t)
		if g.scenario.drawOpening != nil {
			for _, e := range g.scenario.drawOpening(t, g.scenario.networks) {
				g.add(e)
			}
		}
		for len(g.history) < length {
			t.Repeat(map[string]func(*rapid.T){"commands": g.commands, "incident": g.incident, "sequence": g.sequence})
		}
		return g.withDateChanges(t, g.history[:length])
	}).Example(seed)
}

// generator is the state machine that rapid drives.
type generator struct {
	way      Way
	scenario scenario // with only the networks that this history uses
	model    stateMachine
	history  History
}

func newGenerator(way Way, sc scenario) *generator {
	return &generator{way: way, scenario: sc, model: sc.newModel()}
}

func (g *generator) commands(t *rapid.T) {
	for range g.scenario.commandsInARow {
		g.addOneOf(t, g.scenario.commands)
	}
}

func (g *generator) incident(t *rapid.T) { g.addOneOf(t, g.scenario.incidents) }

func (g *generator) sequence(t *rapid.T) {
	for _, e := range g.model.drawSequence(t, g.scenario.networks) {
		g.add(e)
	}
}

// drawBlackout switches all hosts off, and boots them in another order.
func drawBlackout(t *rapid.T, hosts []string) []Event {
	var events []Event
	for _, kind := range []Kind{pick(t, []Kind{shutdown, powerCut}), boot} {
		for _, host := range shuffled(t, hosts) {
			events = append(events, Event{Kind: kind, Host: host})
		}
	}
	return events
}

func (g *generator) addOneOf(t *rapid.T, kinds []syntax) {
	var choices [][]Event
	for _, s := range kinds {
		events := slices.DeleteFunc(g.scenario.events(s), func(e Event) bool { return !g.model.possible(e) })
		if len(events) > 0 {
			choices = append(choices, slices.Repeat([][]Event{events}, s.weight)...)
		}
	}
	if len(choices) > 0 {
		g.add(pick(t, pick(t, choices)))
	}
}

func (g *generator) add(e Event) {
	if g.way.canPlay(e) && g.model.possible(e) {
		g.model.apply(e)
		g.history = append(g.history, e)
	}
}

// drawIndex returns a number below n, each about equally often. rapid's own integers prefer small values.
func drawIndex(t *rapid.T, n int) int {
	const bits = 12
	number := 0
	for range bits {
		number *= 2
		if rapid.Bool().Draw(t, "bit") {
			number++
		}
	}
	return number % n
}

func pick[T any](t *rapid.T, list []T) T { return list[drawIndex(t, len(list))] }

func shuffled[T any](t *rapid.T, list []T) []T {
	var result []T
	for _, item := range list {
		result = slices.Insert(result, drawIndex(t, len(result)+1), item)
	}
	return result
}
