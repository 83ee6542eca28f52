//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlaySwarmServiceFollowsItsTasks creates, scales, updates, moves and removes services again and again, for an
// hour with WEFT_SOAK. After each step, the service's name leads to its tasks and to nothing else.
func TestOverlaySwarmServiceFollowsItsTasks(t *testing.T) {
	t.Parallel()
	onlyNightly(t, "services that come and go")
	all := newServing(t, "20", "29", "29")
	manager := all[0]
	manager.run(t, "client", "--network", "green")
	end := time.Now()
	if soak() {
		end = end.Add(time.Hour)
	}
	for round := 1; round == 1 || time.Now().Before(end); round++ {
		manager.must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "web", "--network", "green", "--replicas", "6",
			"--hostname", "{{.Task.Name}}",
			"--update-order", "start-first", "--update-parallelism", "3", "--update-monitor", "1s", image)
		all.webLeadsTo(t, 6)
		for _, n := range []int{2, 9} {
			manager.must(t, "service", "scale", "--detach", fmt.Sprintf("web=%d", n))
			all.webLeadsTo(t, n)
		}
		manager.must(t, "service", "update", "--force", "--no-resolve-image", "web")
		all.webLeadsTo(t, 9)
		manager.must(t, "node", "update", "--availability", "drain", "host2")
		all.webLeadsTo(t, 9)
		manager.must(t, "node", "update", "--availability", "active", "host2")
		all.awaitEntries(t, "green")
		manager.must(t, "service", "rm", "web")
		waittest.For(t, "no host serves a service that is gone", func() (err error) {
			for _, e := range all {
				s, serr := e.status()
				err = errors.Join(err, serr)
				for _, n := range s.Networks {
					if len(n.Services) > 0 {
						err = errors.Join(err, fmt.Errorf("%s serves %v", e.name, n.Services))
					}
				}
			}
			return err
		})
		if t.Failed() {
			break
		}
	}
	manager.must(t, "rm", "-f", "client")
	all.disband(t)
}

// webLeadsTo waits until the name of the service web leads to exactly its tasks, of which there are n.
func (all members) webLeadsTo(t *testing.T, n int) {
	t.Helper()
	manager := all[0]
	waittest.For(t, fmt.Sprintf("web leads to %d tasks", n), func() error {
		var want []string
		tasks := manager.must(t, "service", "ps", "--no-trunc", "--filter", "desired-state=running", "--format", "{{.Name}}.{{.ID}} {{.CurrentState}}", "web")
		for l := range strings.Lines(tasks) {
			if name, state, _ := strings.Cut(strings.TrimSpace(l), " "); strings.HasPrefix(state, "Running") {
				want = append(want, name)
			}
		}
		if len(want) != n {
			return fmt.Errorf("%d tasks run", len(want))
		}
		got := map[string]bool{}
		for range 20 * n {
			name, err := manager.answers("client", "web")
			if err != nil {
				return err
			}
			got[name] = true
			if !slices.Contains(want, name) {
				return fmt.Errorf("%s answers, and is none of %v", name, want)
			}
		}
		silent := slices.DeleteFunc(want, func(name string) bool { return got[name] })
		if len(silent) > 0 {
			return fmt.Errorf("no answer from %v; replaced: %v", silent, all.replaceLost(t, silent))
		}
		return nil
	})
}

// replaceLost removes the tasks that the engine has lost and returns their names; the swarm starts new ones. Engine
// 28 sometimes mistakes a running task for an ended one and removes its network. It logs this, but the swarm still
// lists the task as running.
func (all members) replaceLost(t *testing.T, tasks []string) (lost []string) {
	t.Helper()
	for _, e := range all {
		log, err := os.ReadFile(e.log())
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range tasks {
			id, err := e.docker("inspect", "-f", "{{.Id}}", name)
			if err != nil || !strings.Contains(string(log), "cannot delete running task "+id) {
				continue
			}
			note("allowed in %s: the engine took the network of a running task away", t.Name())
			lost = append(lost, name)
			if out, err := e.docker("rm", "-f", name); err != nil {
				t.Errorf("%s: %v %s", name, err, out)
			}
		}
	}
	return lost
}
