//go:build e2e

package reachability

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// longestTimeout ends the repetitions of paths that differ.
const longestTimeout = 8 * time.Second

// Case is a path with all that decides about its result.
type Case struct {
	Path
	Drivers
	Condition
	Docker Results // of all paths
	// FirewallDropsForwarded is that of the Plan.
	FirewallDropsForwarded bool
}

// Want is what weft must do on a path.
type Want struct {
	Open     bool   // The path's server replies.
	Source   string // It sees this source; "" stands for any.
	OrDocker bool   // Docker's result is right too.
	OrClosed bool   // No reply is right too.
}

// Difference is an intended difference from Docker's drivers.
type Difference struct {
	Row string // the first cell of its row in docs/parity.md
	// Want returns what weft does instead, if the row is about the case.
	Want func(Case) (want Want, applies bool)
}

// mismatch is a path with a wrong result.
type mismatch struct {
	Path
	docker, weft Result
	row          string // of the difference that applies, if any
}

// Compare tries every path on both sites, and fails the test for each result that is neither Docker's nor that of the
// first difference that applies. The sites stay under the condition until the test ends.
func Compare(t *testing.T, docker, weft *Site, c Condition, differences []Difference) {
	t.Helper()
	paths := weft.paths()
	sites := []*Site{docker, weft}
	for _, s := range sites {
		s.apply(t, c)
		if s.results[c] == nil {
			s.results[c] = s.sweep(t, paths, sweepTimeout)
			// A path that the first burst has lost on both sites would look equal.
			s.retry(t, c, paths, sweepTimeout)
		}
	}
	judgeAll := func() (wrong []mismatch) {
		for _, p := range paths {
			got := weft.results[c][p]
			row, ok := judge(Case{p, weft.drivers, c, docker.results[c], weft.FirewallDropsForwarded}, got, differences)
			if !ok {
				wrong = append(wrong, mismatch{p, docker.results[c][p], got, row})
			}
		}
		return wrong
	}
	wrong := judgeAll()
	for timeout := sweepTimeout; len(wrong) > 0 && timeout <= longestTimeout; {
		before := len(wrong)
		for _, s := range sites {
			s.retry(t, c, evidence(wrong), timeout)
		}
		wrong = judgeAll()
		if len(wrong) == before {
			timeout *= 2
		}
	}
	if len(wrong) > 0 {
		t.Errorf("%d of %d paths are wrong:\n%s", len(wrong), len(paths), report(wrong))
	}
	harness.Note("reachability, %s: %d paths, %d open with Docker, %d with weft", t.Name(), len(paths), len(docker.results[c]), len(weft.results[c]))
}

// judge reports whether weft's result is right, and the row that decides this.
func judge(c Case, got Result, differences []Difference) (row string, ok bool) {
	same := got == c.Docker[c.Path]
	for _, d := range differences {
		want, applies := d.Want(c)
		switch {
		case !applies:
			continue
		case want.OrDocker && same, want.OrClosed && !got.Open():
			return d.Row, true
		case !want.Open:
			return d.Row, !got.Open()
		}
		return d.Row, got.Server == c.Server.Name && (want.Source == "" || want.Source == got.Source)
	}
	return "", same
}

// evidence returns the wrong paths, and those from which a difference may have derived what it wants.
func evidence(wrong []mismatch) []Path {
	paths := map[Path]bool{}
	for _, m := range wrong {
		paths[m.Path] = true
		if m.row == "" || !m.To.IsHost() {
			continue
		}
		paths[m.ToBridgePort()] = true
		if m.Network != loopback {
			paths[m.FromLaptop()] = true
			paths[m.FromLaptop().ToBridgePort()] = true
		}
	}
	return slices.Collect(maps.Keys(paths))
}
