//go:build e2e

package reachability

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const (
	explainsAtOnce = 6
	// explainRounds is how often a contradiction must occur. On a busy machine, either probe can time out.
	explainRounds = 4
)

// verdict is the output of weft explain --json.
type verdict struct {
	Reachable bool
	Code, Why string
}

// contradicts reports whether the verdict claims the opposite of a result.
func (v verdict) contradicts(r Result) bool {
	const unknown = "not-arriving"
	return v.Code != unknown && v.Reachable != r.Open()
}

// CheckExplain fails the test if weft explain contradicts a sample of what [Compare] has just found. The sample has up
// to perClass open and as many closed paths for each pair of roles.
func (s *Site) CheckExplain(t *testing.T, c Condition, perClass int) {
	t.Helper()
	results := s.results[c]
	paths := s.sample(results, perClass)
	harness.Note("reachability, %s: %d paths", t.Name(), len(paths))
	var verdicts map[Path]verdict
	agrees := func(p Path) bool { return !verdicts[p].contradicts(results[p]) }
	for range explainRounds {
		verdicts = s.explainAll(t, paths)
		paths = slices.DeleteFunc(paths, agrees)
		s.retry(t, c, paths, sweepTimeout)
	}
	for _, p := range slices.DeleteFunc(paths, agrees) {
		t.Errorf("%s (%s): %s, but weft explain says: %s %s", p, p.class(), results[p], verdicts[p].Code, verdicts[p].Why)
	}
}

// sample chooses the same paths in every run. They begin where weft explain can send a probe.
func (s *Site) sample(results Results, perClass int) (chosen []Path) {
	paths := s.paths()
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(paths), func(i, j int) { paths[i], paths[j] = paths[j], paths[i] })
	counts := map[string]int{}
	for _, p := range paths {
		local := p.From.Container || p.From.IsHost()
		class := fmt.Sprint(p.class(), results[p].Open())
		if local && p.HasFamily(p.From) && counts[class] < perClass {
			counts[class]++
			chosen = append(chosen, p)
		}
	}
	return chosen
}

func (s *Site) explainAll(t *testing.T, paths []Path) map[Path]verdict {
	t.Helper()
	state := s.engine.State(t)
	program := filepath.Join(filepath.Dir(state), "rootfs/weft") // of the same commit as the plugin
	list := make([]verdict, len(paths))
	var commands errgroup.Group
	commands.SetLimit(explainsAtOnce)
	for i, p := range paths {
		commands.Go(func() error {
			c := s.engine.Inside(program, "explain", "--json", "--socket", filepath.Join(state, "admin.sock"), p.From.Name, p.Target.String()+"/"+p.Proto)
			c.Env = append(c.Env, "DOCKER_HOST=unix://"+s.engine.Socket())
			out, exit := harness.Output(c) // The exit code is 1 for a closed path.
			if err := json.Unmarshal([]byte(out), &list[i]); err != nil {
				return errors.Join(exit, err)
			}
			return nil
		})
	}
	if err := commands.Wait(); err != nil {
		t.Fatal(err)
	}
	verdicts := map[Path]verdict{}
	for i, p := range paths {
		verdicts[p] = list[i]
	}
	return verdicts
}
