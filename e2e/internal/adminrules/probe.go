//go:build e2e

package adminrules

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// firstTimeout is how long a first probe waits. Silence may be due to a busy machine, so a verdict needs longer ones.
const firstTimeout = 300 * time.Millisecond

// Timeouts has the waits for a first probe, and for its repetitions.
var Timeouts = []time.Duration{firstTimeout, 2 * time.Second, 8 * time.Second}

// path is a connection, for either network.
type path struct {
	from, to string // a machine or container; self is the network's container, and hand its port that only a rule forwards
	family   int
}

const self, hand = "container", "forwarded port"

func (p path) String() string {
	return fmt.Sprintf("%s to %s by IPv%d", p.from, p.to, 4+2*p.family)
}

func paths() (list []path) {
	for family := range 2 {
		for _, ends := range [][2]string{
			{"client", self}, {"stranger", self}, {other.name, self}, {"stranger", hand}, {self, "client"}, {self, "stranger"},
		} {
			list = append(list, path{ends[0], ends[1], family})
		}
	}
	return list
}

func (p path) target(n network) string {
	addr, port := hostAddrs[p.family], n.published
	switch p.to {
	case hand:
		port = forwardedPort
		if n == wefts {
			addr = secondAddrs[p.family]
		}
	case "client":
		addr, port = clientAddrs[p.family], 80
	case "stranger":
		addr, port = strangerAddrs[p.family], 80
	}
	return "tcp/" + net.JoinHostPort(addr, fmt.Sprint(port))
}

// result is the reply on a path. It is zero if none came.
type result struct{ server, source string }

// reaches reports whether the reply is from the server that the path is meant for.
func (r result) reaches(p path) bool { return r.server == p.to || r.server == self && p.to == hand }

type pathOn struct {
	path
	network network
}

// Results has the replies on both networks.
type Results map[pathOn]result

// Add takes the replies of another probe.
func (rs Results) Add(later Results) { maps.Copy(rs, later) }

// Differences describes the paths whose results differ.
func (rs Results) Differences() (lines []string) {
	for _, p := range paths() {
		if d, w := rs[pathOn{p, dockers}], rs[pathOn{p, wefts}]; d != w {
			lines = append(lines, fmt.Sprintf("%s: %+v with Docker, %+v with weft", p, d, w))
		}
	}
	return lines
}

// WeftIsMoreOpen reports whether a path leads to its server, or to any, only with weft.
func (rs Results) WeftIsMoreOpen() bool {
	return slices.ContainsFunc(paths(), func(p path) bool {
		d, w := rs[pathOn{p, dockers}], rs[pathOn{p, wefts}]
		return w.reaches(p) && !d.reaches(p) || w != result{} && d == result{}
	})
}

// IgnoreRepliesWithoutNAT takes out the containers' own connections that work without NAT only with weft. Docker drops
// their replies, as docs/parity.md says.
func (rs Results) IgnoreRepliesWithoutNAT() {
	for _, p := range paths() {
		if rs[pathOn{p, dockers}] == (result{}) && rs[pathOn{p, wefts}].source == self {
			delete(rs, pathOn{p, wefts})
		}
	}
}

// checkUsual returns an error unless the results are those of a host without rules.
func (rs Results) checkUsual() error {
	for _, p := range paths() {
		if r := rs[pathOn{p, dockers}]; r.reaches(p) == (p.to == hand) {
			return fmt.Errorf("%s: %+v", p, r)
		}
	}
	if lines := rs.Differences(); len(lines) > 0 {
		return fmt.Errorf("%s", strings.Join(lines, "\n"))
	}
	return nil
}

// Probe tries all paths on both networks at once.
func (s *Site) Probe(t *testing.T, timeout time.Duration) Results {
	t.Helper()
	bySource := map[string][]pathOn{}
	for _, n := range []network{dockers, wefts} {
		for _, p := range paths() {
			source := strings.Replace(p.from, self, n.name, 1)
			bySource[source] = append(bySource[source], pathOn{p, n})
		}
	}
	results := Results{}
	var mu sync.Mutex
	var sources errgroup.Group
	for source, list := range bySource {
		sources.Go(func() error {
			found, err := s.probeFrom(source, list, timeout)
			mu.Lock()
			defer mu.Unlock()
			results.Add(found)
			return err
		})
	}
	if err := sources.Wait(); err != nil {
		t.Fatal(err)
	}
	return results
}

func (s *Site) probeFrom(source string, list []pathOn, timeout time.Duration) (Results, error) {
	probe := s.probeIn(source)
	probe.Args = append(probe.Args, "sweep", "-timeout", (timeout * harness.Suite.Slow).String())
	for _, p := range list {
		probe.Args = append(probe.Args, p.target(p.network))
	}
	out, err := harness.Output(probe)
	if err != nil {
		return nil, err
	}
	var replies []struct {
		Name string
		Src  netip.Addr
	}
	if err := json.Unmarshal([]byte(out), &replies); err != nil {
		return nil, err
	}
	results := Results{}
	for i, reply := range replies {
		p := list[i]
		names := map[string]string{p.network.name: self, p.network.container(p.family): self, p.network.gateway(p.family): "gateway"}
		name := func(text string) string {
			if names[text] != "" {
				return names[text]
			}
			return text
		}
		if reply.Name != "" {
			results[p] = result{name(reply.Name), name(reply.Src.String())}
		}
	}
	return results, nil
}

func (s *Site) probeIn(source string) *exec.Cmd {
	switch source {
	case "client":
		return s.LAN.Client.InNet(harness.Suite.Probe)
	case "stranger":
		return s.stranger.InNet(harness.Suite.Probe)
	}
	return s.Enter(s.pids[source], "/probe")
}
