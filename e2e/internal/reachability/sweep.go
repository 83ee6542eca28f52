//go:build e2e

package reachability

import (
	"encoding/json"
	"maps"
	"net/netip"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// sweepTimeout is how long a first probe waits. It covers one retransmission of a SYN.
const sweepTimeout = 2 * time.Second

// Result is the reply on a path. It is zero if none came: whether a closed path refuses or times out depends on the
// kernel's rate limits for ICMP.
type Result struct {
	Server string
	Source string // the client as the server saw it: NODE@NETWORK
}

// Open reports whether a server replied.
func (r Result) Open() bool { return r.Server != "" }

func (r Result) String() string {
	if !r.Open() {
		return "closed"
	}
	return r.Server + " sees " + r.Source
}

// Results has the replies of one site. Closed paths are absent.
type Results map[Path]Result

// retry tries again those of the paths that seem closed. A reply is proof, but silence may be due to a busy machine.
func (s *Site) retry(t *testing.T, c Condition, paths []Path, timeout time.Duration) {
	t.Helper()
	closed := slices.DeleteFunc(slices.Clone(paths), func(p Path) bool { return s.results[c][p].Open() })
	maps.Copy(s.results[c], s.sweep(t, closed, timeout))
}

// sweep tries all paths at once, with one process for each source.
func (s *Site) sweep(t *testing.T, paths []Path, timeout time.Duration) Results {
	t.Helper()
	bySource := map[*Node][]Path{}
	for _, p := range paths {
		bySource[p.From] = append(bySource[p.From], p)
	}
	results := Results{}
	var mu sync.Mutex
	var sources errgroup.Group
	for from, list := range bySource {
		sources.Go(func() error {
			replies, err := s.sweepFrom(from, list, timeout)
			mu.Lock()
			defer mu.Unlock()
			for i, r := range replies {
				if r.Name != "" {
					results[list[i]] = Result{Server: r.Name, Source: s.nameOf(r.Src)}
				}
			}
			return err
		})
	}
	if err := sources.Wait(); err != nil {
		t.Fatal(err)
	}
	return results
}

// reply is an element of the output of "probe sweep".
type reply struct {
	Name string
	Src  netip.Addr
}

func (s *Site) sweepFrom(from *Node, paths []Path, timeout time.Duration) (replies []reply, err error) {
	probe := s.probeIn(from)
	probe.Args = append(probe.Args, "sweep", "-timeout", (timeout * harness.Suite.Slow).String())
	for _, p := range paths {
		probe.Args = append(probe.Args, p.Proto+"/"+p.Target.String())
	}
	out, err := harness.Output(probe)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal([]byte(out), &replies)
	return replies, err
}

func (s *Site) probeIn(n *Node) *exec.Cmd {
	if n.Container {
		return s.engine.Enter(s.pids[n], "/probe")
	}
	return s.machines[n].InNet(harness.Suite.Probe)
}
