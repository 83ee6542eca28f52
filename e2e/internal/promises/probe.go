//go:build e2e

package promises

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// replyTimeout covers one retransmission of a SYN.
const replyTimeout = "1500ms"

// try tries paths at once, and returns those that are open.
func (s *Site) try(t *testing.T, paths []path) map[path]bool {
	t.Helper()
	var probes errgroup.Group
	for c, list := range observedByContainer(paths) {
		probes.Go(func() error {
			_, err := harness.Output(s.scatter(c, list))
			return err
		})
	}
	open := map[path]bool{}
	var mu sync.Mutex
	for _, sweep := range s.sweeps(t, paths) {
		probes.Go(func() error {
			answered, err := sweep.run()
			mu.Lock()
			defer mu.Unlock()
			for p, seenAs := range answered {
				open[p] = true
				s.clientSeenAs[p] = seenAs
			}
			return err
		})
	}
	if err := probes.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, p := range s.arrived(t, paths) {
		open[p] = true
	}
	return open
}

func observedByContainer(paths []path) map[*container][]path {
	lists := map[*container][]path{}
	for _, p := range paths {
		if p.isObserved() {
			lists[p.container] = append(lists[p.container], p)
		}
	}
	return lists
}

// scatter returns the command by which a container sends on its paths, through each of its interfaces.
func (s *Site) scatter(c *container, paths []path, flags ...string) *exec.Cmd {
	args := append([]string{"/probe", "scatter"}, flags...)
	for _, p := range paths {
		if p.kind == dnsQuery {
			args = append(args, "dns/"+p.queryName())
		} else {
			args = append(args, p.proto+"/"+p.target.String())
		}
	}
	return s.engine.Enter(c.pid, args...)
}

var number = regexp.MustCompile(`\d+`)

// arrived returns the paths of which an observer or a DNS server has seen a packet.
func (s *Site) arrived(t *testing.T, paths []path) (list []path) {
	t.Helper()
	ports := map[string]bool{}
	for _, m := range s.observers() {
		_, elements, _ := strings.Cut(m.Net(t, "nft", "-n", "list", "set", "inet", "observer", "ports"), "elements")
		for _, port := range number.FindAllString(elements, -1) {
			ports[port] = true
		}
	}
	var queries []byte
	for _, file := range s.dnsLogs {
		log, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		queries = append(queries, log...)
	}
	return slices.DeleteFunc(slices.Clone(paths), func(p path) bool {
		if p.kind == dnsQuery {
			return !strings.Contains(string(queries), p.queryName())
		}
		return !p.isObserved() || !ports[strconv.Itoa(int(p.target.Port()))]
	})
}

// sweep is one process that waits for the replies on its paths.
type sweep struct {
	probe *exec.Cmd
	paths []path
}

// sweeps returns a sweep for each source of the paths that need a reply.
func (s *Site) sweeps(t *testing.T, paths []path) map[string]*sweep {
	t.Helper()
	bySource := map[string]*sweep{}
	for _, p := range paths {
		if p.isObserved() {
			continue
		}
		source := string(p.kind)
		if p.kind == toSibling || p.kind == toPublished {
			source = p.container.name
		}
		if bySource[source] == nil {
			bySource[source] = &sweep{probe: s.probeAtSource(t, p)}
		}
		bySource[source].paths = append(bySource[source].paths, p)
	}
	return bySource
}

func (s *Site) probeAtSource(t *testing.T, p path) *exec.Cmd {
	t.Helper()
	switch p.kind {
	case toSibling, toPublished:
		return s.engine.Enter(p.container.pid, "/probe")
	case fromProxy:
		return s.engine.Enter(s.engine.ContainerPID(t, s.proxyNetwork), "/probe")
	case fromInternet:
		return s.internet.InNet(harness.Suite.Probe)
	case fromHost:
		return s.engine.InNet(harness.Suite.Probe)
	default:
		return s.nas.InNet(harness.Suite.Probe)
	}
}

// run returns the paths on which a server has replied, with the client's address as that server saw it.
func (w *sweep) run() (map[path]string, error) {
	w.probe.Args = append(w.probe.Args, "sweep", "-timeout", replyTimeout)
	for _, p := range w.paths {
		w.probe.Args = append(w.probe.Args, p.proto+"/"+p.target.String())
	}
	out, err := harness.Output(w.probe)
	if err != nil {
		return nil, err
	}
	var replies []struct{ Name, Src string }
	if err := json.Unmarshal([]byte(out), &replies); err != nil {
		return nil, err
	}
	answered := map[path]string{}
	for i, r := range replies {
		if r.Name != "" {
			answered[w.paths[i]] = r.Src
		}
	}
	return answered, nil
}
