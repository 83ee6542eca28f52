//go:build e2e

package adminrules

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// Timeouts has the waits for a first probe, and for its repetitions. Silence may be due to a busy machine, so a verdict
// needs the longer ones.
var Timeouts = []time.Duration{300 * time.Millisecond, 2 * time.Second, 8 * time.Second}

// dial is a path on one of the networks.
type dial struct {
	path
	network *network
}

// ProbeTwins tries all paths on Docker's network and on its twin at once.
func (s *Site) ProbeTwins(t *testing.T, timeout time.Duration) Comparison {
	t.Helper()
	replies := s.probe(t, timeout, s.dockers, s.twin)
	return Comparison{Docker: replies[s.dockers], Weft: replies[s.twin]}
}

// Probe tries all paths on the network [DockersNetwork], whichever driver it has now.
func (s *Site) Probe(t *testing.T, timeout time.Duration) Replies {
	t.Helper()
	return s.probe(t, timeout, s.dockers)[s.dockers]
}

func (s *Site) probe(t *testing.T, timeout time.Duration, networks ...*network) map[*network]Replies {
	t.Helper()
	bySource := map[string][]dial{} // by network namespace
	all := map[*network]Replies{}
	for _, n := range networks {
		all[n] = Replies{}
		for _, p := range paths() {
			source := s.party(p.from, n).namespace
			bySource[source] = append(bySource[source], dial{p, n})
		}
	}
	var mu sync.Mutex
	var sources errgroup.Group
	for source, dials := range bySource {
		sources.Go(func() error {
			answers, err := s.sweep(source, dials, timeout)
			mu.Lock()
			defer mu.Unlock()
			for i, a := range answers {
				if d := dials[i]; a.Name != "" {
					all[d.network][d.path] = reply{a.Name, d.network.nameOf(a.Src.String())}
				}
			}
			return err
		})
	}
	if err := sources.Wait(); err != nil {
		t.Fatal(err)
	}
	return all
}

// answer is what the probe prints for a connection. Name is empty if that has failed.
type answer struct {
	Name string
	Src  netip.Addr
}

func (s *Site) sweep(namespace string, dials []dial, timeout time.Duration) (answers []answer, err error) {
	probe := inNetworkOf(namespace, harness.Suite.Probe, "sweep", "-timeout", (timeout * harness.Suite.Slow).String())
	for _, d := range dials {
		addr, port := s.target(d)
		probe.Args = append(probe.Args, "tcp/"+net.JoinHostPort(addr, fmt.Sprint(port)))
	}
	out, err := harness.Output(probe)
	if err != nil {
		return nil, err
	}
	return answers, json.Unmarshal([]byte(out), &answers)
}

func (s *Site) target(d dial) (addr string, port int) {
	to := s.party(d.to, d.network)
	switch d.entrance {
	case published:
		return hostAddrs[d.family], d.network.published[d.to]
	case forwarded:
		return d.network.forwardedAt[d.family], forwardedPort
	case gateway:
		return d.network.address(d.family, 1), decoyPort
	case unpublished:
		return to.addrs[d.family], 81
	default:
		return to.addrs[d.family], 80
	}
}

// party returns a container of a network, or else the machine or container that both networks share.
func (s *Site) party(name string, n *network) party {
	if p, found := n.containers[name]; found {
		return p
	}
	return s.outsiders[name]
}

// inNetworkOf returns a command that runs in the network namespace of a [party].
func inNetworkOf(namespace string, args ...string) *exec.Cmd {
	c := exec.Command("nsenter", append([]string{"--net=" + namespace}, args...)...)
	c.Env = harness.HostEnv()
	return c
}
