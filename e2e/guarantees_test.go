//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/guarantees"
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var (
	searchTime   = flag.Duration("guarantees.for", 0, "play histories of new seeds for this long, instead of the fixed seeds")
	chosenSeeds  = flag.String("guarantees.seeds", "", "play these seeds, such as 3,17, instead of the fixed ones")
	shrinkTime   = flag.Duration("guarantees.shrink", 5*time.Minute, "how long a failed history may be shrunk")
	patience     = flag.Duration("guarantees.patience", waittest.Timeout, "how long a promised path may stay closed")
	historyFiles = flag.String("guarantees.replay", "testdata/histories/*.txt", "the files that TestGuaranteesHoldInSavedHistories plays")
)

// shrinkPatience is short, because most candidates wait in vain. It cannot fail a test: that has failed already.
const shrinkPatience = 5 * time.Second

// searchPlan says how histories are played in one way.
type searchPlan struct {
	way        guarantees.Way
	fixedSeeds string // these run before a change lands
	length     int    // the events of one history
	sideBySide int    // most of a history's time is waiting
}

// These are the fixed seeds of the quick way. Those of the LAN were chosen to have its stories in few histories: with
// DHCP, and those about probes and cards with a range too. Choose them again when the scenario changes.
const (
	projectSeeds = "1,4,7,10,13,16,19,22"
	lanSeeds     = "8,9,33,75,84,164,249,263,426,1349,1616,1931,1949,2124,2249,2703,2996"
)

var searchPlans = []searchPlan{
	{way: guarantees.Quick, fixedSeeds: projectSeeds + "," + lanSeeds, length: 80, sideBySide: 8},
	{way: guarantees.Docker, fixedSeeds: "1", length: 60, sideBySide: 2},
	{way: guarantees.Pinned, length: 60, sideBySide: 3},
	{way: guarantees.Cluster, fixedSeeds: "1,2,3,4", length: 60, sideBySide: 6},
	{way: guarantees.Swarm, length: 24, sideBySide: 3},
}

// TestGuaranteesHoldInGeneratedHistories looks for a history that breaks a promise of docs/guarantees.md.
//
//tier:essential the fixed seeds of the guarantees
func TestGuaranteesHoldInGeneratedHistories(t *testing.T) {
	t.Parallel()
	for _, plan := range searchPlans {
		t.Run(string(plan.way), func(t *testing.T) {
			t.Parallel()
			needEngineOf(t, plan.way)
			s := &search{searchPlan: plan, deadline: time.Now().Add(*searchTime), counts: map[string]int{}}
			if *searchTime == 0 {
				s.seeds = parseSeeds(t, cmp.Or(*chosenSeeds, plan.fixedSeeds))
			}
			var players sync.WaitGroup
			for range plan.sideBySide {
				players.Go(func() { s.play(t) })
			}
			players.Wait()
			s.report(t)
		})
	}
}

// TestGuaranteesHoldInSavedHistories plays the short histories that have shown faults.
//
//tier:older-engines/pinned only pinned addresses stay
func TestGuaranteesHoldInSavedHistories(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(*historyFiles)
	if err != nil || len(files) == 0 {
		t.Fatalf("%s: no histories: %v", *historyFiles, err)
	}
	for _, plan := range searchPlans {
		t.Run(string(plan.way), func(t *testing.T) {
			t.Parallel()
			needEngineOf(t, plan.way)
			for _, file := range files {
				if !slices.Contains(waysOf(file), plan.way) {
					continue
				}
				t.Run(filepath.Base(file), func(t *testing.T) {
					t.Parallel()
					hasEngines := plan.way != guarantees.Quick && plan.way != guarantees.Cluster
					inTestAll := strings.HasSuffix(file, "every-event.txt") || strings.HasSuffix(file, "pinned-restarts.txt")
					if hasEngines && !inTestAll {
						harness.OnlyNightly(t, "an engine for each history")
					}
					replay(t, plan.way, file)
				})
			}
		})
	}
}

// waysOf returns the ways in which a file is played. The name of one for a single way begins with its way.
func waysOf(file string) []guarantees.Way {
	for _, way := range []guarantees.Way{guarantees.Quick, guarantees.Pinned, guarantees.Cluster, guarantees.Swarm} {
		if strings.HasPrefix(filepath.Base(file), string(way)+"-") {
			return []guarantees.Way{way}
		}
	}
	return []guarantees.Way{guarantees.Quick, guarantees.Docker}
}

// needEngineOf skips a way that is for another version of Docker.
func needEngineOf(t *testing.T, way guarantees.Way) {
	t.Helper()
	harness.NeedPlugin(t)
	older := harness.Suite.Version.Major < 29
	if way == guarantees.Pinned && !older {
		harness.Note("left to make older-engines, because Docker 29 needs no pins: %s", t.Name())
		t.Skip("needs an engine before Docker 29")
	}
	if way != guarantees.Pinned && older {
		harness.Note("left to Docker 29, which tells the plugin the names of containers: %s", t.Name())
		t.Skip("needs Docker 29")
	}
}

func replay(t *testing.T, way guarantees.Way, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	history, err := guarantees.Parse(way, string(text))
	if err != nil {
		t.Fatal(err)
	}
	result := guarantees.Run(t, way, history, *patience)
	if result.Violation != nil {
		t.Fatalf("%v\n%s", result.Violation, result.Played)
	}
	if len(result.Played) != len(history) {
		t.Errorf("only these events were possible:\n%s", result.Played)
	}
}

// search hands out seeds, and counts what was played.
type search struct {
	searchPlan
	deadline time.Time

	mu                         sync.Mutex
	seeds                      []int // those that are yet to be played
	histories, events, excused int
	counts                     map[string]int // events by label
}

func (s *search) nextSeed() (seed int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case time.Now().Before(s.deadline):
		seed = int(rand.Int32())
	case len(s.seeds) > 0:
		seed = s.seeds[0]
		s.seeds = s.seeds[1:]
	default:
		return 0, false
	}
	return seed, true
}

func parseSeeds(t *testing.T, list string) (seeds []int) {
	t.Helper()
	if err := json.Unmarshal([]byte("["+list+"]"), &seeds); err != nil {
		t.Fatalf("seeds %s: %v; write numbers, such as 3,17", list, err)
	}
	return seeds
}

func (s *search) play(t *testing.T) {
	t.Helper()
	for seed, ok := s.nextSeed(); ok; seed, ok = s.nextSeed() {
		var result guarantees.Result
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			result = guarantees.Run(t, s.way, guarantees.Generate(s.way, seed, s.length), *patience)
			s.count(result)
			if result.Violation != nil {
				t.Errorf("after %d events, %v", len(result.Played), result.Violation)
			}
		})
		if result.Violation != nil {
			result = s.shrink(t, result)
			t.Errorf("seed %d, shrunk; to replay it, save it in e2e/testdata/histories:\n# %v\n%s", seed, result.Violation, result.Played)
		}
	}
}

// shrink returns the result of the shortest history that it finds to break the same guarantee.
func (s *search) shrink(t *testing.T, shortest guarantees.Result) guarantees.Result {
	t.Helper()
	deadline := time.Now().Add(*shrinkTime)
	wait := shrinkPatience
	if s.way == guarantees.Cluster || s.way == guarantees.Swarm { // Hosts need longer to notice each other.
		wait = *patience / 2
	}
	guarantees.Shrink(s.way, shortest.Played, func(candidate guarantees.History) guarantees.History {
		if time.Now().After(deadline) {
			return nil
		}
		var result guarantees.Result
		t.Run("shrink", func(t *testing.T) { result = guarantees.Run(t, s.way, candidate, wait) })
		if result.Violation == nil || result.Violation.Guarantee != shortest.Violation.Guarantee {
			return nil
		}
		shortest = result
		return result.Played
	})
	return shortest
}

func (s *search) count(result guarantees.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.histories++
	s.events += len(result.Played)
	s.excused += result.Excused
	for _, e := range result.Played {
		s.counts[e.Label()]++
	}
}

func (s *search) report(t *testing.T) {
	t.Helper()
	var counts []string
	for _, label := range guarantees.Labels(s.way) {
		counts = append(counts, fmt.Sprintf("%s %d", label, s.counts[label]))
	}
	harness.Note("%s: %d histories, %d events, %d excused refusals: %s", t.Name(), s.histories, s.events, s.excused, strings.Join(counts, ", "))
}
