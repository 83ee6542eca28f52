//go:build e2e

package guarantees

import "slices"

// Shrink removes events from a history for as long as it still fails. fails plays a candidate, and returns its events
// up to the failure, or nil.
//
// rapid's own shrinker changes the random bits, which changes the meaning of all later draws, and so needs very many
// runs. Here a run takes seconds.
func Shrink(way Way, h History, fails func(History) History) History {
	try := func(candidate History) bool {
		candidate = possiblePart(way, candidate)
		last := h[len(h)-1]
		if len(candidate) == len(h) || !slices.Contains(candidate, last) {
			return false
		}
		shorter := fails(candidate)
		if shorter != nil {
			h = shorter
		}
		return shorter != nil
	}
	for _, name := range slices.Concat(way.scenario().networks, way.scenario().containers) {
		try(slices.DeleteFunc(slices.Clone(h), func(e Event) bool { return e.Network == name || e.Container == name }))
	}
	for size := len(h) / 2; size > 0; size = size * 2 / 3 {
		for at := 0; at+size < len(h); {
			if !try(slices.Concat(h[:at], h[at+size:])) {
				at += (size + 1) / 2
			}
		}
	}
	return h
}

// possiblePart returns a history without the events that make no sense at their place.
func possiblePart(way Way, h History) History {
	g := newGenerator(way, way.scenario())
	for _, e := range h {
		g.add(e)
	}
	return g.history
}
