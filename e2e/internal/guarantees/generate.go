//go:build e2e

package guarantees

import (
	"slices"

	"pgregory.net/rapid"
)

// Generate returns the history of a seed. It assumes that every command succeeds; [Run] skips the events that an
// excused refusal has made impossible.
func Generate(seed, length int) History {
	return rapid.Custom(func(t *rapid.T) History {
		g := &generator{model: newModel(), networks: drawNetworks(t)}
		for len(g.history) < length {
			t.Repeat(map[string]func(*rapid.T){"commands": g.commands, "incident": g.incident, "redeploy": g.redeploy})
		}
		return g.history[:length]
	}).Example(seed)
}

// generator is the state machine that rapid drives.
type generator struct {
	model    *model
	networks []string // the networks that this history uses
	history  History
}

// drawNetworks chooses two networks that compete, and two others. With more, they would seldom meet.
func drawNetworks(t *rapid.T) []string {
	rivals := shuffled(t, pick(t, families))[:2]
	others := shuffled(t, networkNames())[:2]
	return slices.Concat(rivals, others)
}

// commandsInARow makes commands more frequent than incidents, which take much longer.
const commandsInARow = 6

func (g *generator) commands(t *rapid.T) {
	for range commandsInARow {
		g.addOneOf(t, commands)
	}
}

func (g *generator) incident(t *rapid.T) { g.addOneOf(t, incidents) }

// redeploy takes some projects down, brings projects up in another order, and runs the containers again.
func (g *generator) redeploy(t *rapid.T) {
	var runs []Event
	for _, name := range g.model.runningContainers() {
		runs = append(runs, Event{Kind: run, Container: name, Network: pick(t, g.model.containers[name].networks)})
	}
	projects := shuffled(t, g.networks)[:pick(t, []int{1, 2, len(g.networks)})]
	for _, name := range projects {
		g.add(Event{Kind: down, Network: name})
	}
	for _, name := range shuffled(t, projects) {
		g.add(Event{Kind: up, Network: name})
	}
	for _, e := range shuffled(t, runs) {
		g.add(e)
	}
}

func (g *generator) addOneOf(t *rapid.T, kinds []syntax) {
	var choices [][]Event
	for _, s := range kinds {
		events := slices.DeleteFunc(s.events(g.networks), func(e Event) bool { return !g.model.possible(e) })
		if len(events) > 0 {
			choices = append(choices, slices.Repeat([][]Event{events}, s.weight)...)
		}
	}
	g.add(pick(t, pick(t, choices)))
}

func (g *generator) add(e Event) {
	if g.model.possible(e) {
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
