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

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlaySwarmServiceFollowsItsTasks creates, scales, updates, moves and removes services again and again, for an
// hour with WEFT_SOAK. After each step, the service's name leads to its tasks and to nothing else.
//
//tier:soak an hour of changes
func TestOverlaySwarmServiceFollowsItsTasks(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "services that come and go")
	all := newServing(t, "20", "29", "29")
	manager := all[0]
	manager.Run(t, "client", "--network", "green")
	end := time.Now()
	if harness.Soak() {
		end = end.Add(time.Hour)
	}
	for round := 1; round == 1 || time.Now().Before(end); round++ {
		manager.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "web", "--network", "green", "--replicas", "6",
			"--hostname", "{{.Task.Name}}",
			"--update-order", "start-first", "--update-parallelism", "3", "--update-monitor", "1s", harness.Image)
		webLeadsTo(t, all, 6)
		for _, n := range []int{2, 9} {
			manager.Must(t, "service", "scale", "--detach", fmt.Sprintf("web=%d", n))
			webLeadsTo(t, all, n)
		}
		manager.Must(t, "service", "update", "--force", "--no-resolve-image", "web")
		webLeadsTo(t, all, 9)
		manager.Must(t, "node", "update", "--availability", "drain", "host2")
		webLeadsTo(t, all, 9)
		manager.Must(t, "node", "update", "--availability", "active", "host2")
		all.AwaitEntries(t, "green")
		manager.Must(t, "service", "rm", "web")
		waittest.For(t, "no host serves a service that is gone", func() (err error) {
			for _, e := range all {
				s, serr := e.Status()
				err = errors.Join(err, serr)
				for _, n := range s.Networks {
					if len(n.Services) > 0 {
						err = errors.Join(err, fmt.Errorf("%s serves %v", e.Name, n.Services))
					}
				}
			}
			return err
		})
		if t.Failed() {
			break
		}
	}
	manager.Must(t, "rm", "-f", "client")
	all.Disband(t)
}

// webLeadsTo waits until the name of the service web leads to exactly its tasks, of which there are n.
func webLeadsTo(t *testing.T, all harness.Members, n int) {
	t.Helper()
	manager := all[0]
	waittest.For(t, fmt.Sprintf("web leads to %d tasks", n), func() error {
		var want []string
		tasks := manager.Must(t, "service", "ps", "--no-trunc", "--filter", "desired-state=running", "--format", "{{.Name}}.{{.ID}} {{.CurrentState}}", "web")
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
			name, err := manager.Answers("client", "web")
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
			return fmt.Errorf("no answer from %v; replaced: %v", silent, replaceLost(t, all, silent))
		}
		return nil
	})
}

// replaceLost removes the tasks that the engine has lost and returns their names; the swarm starts new ones. Engine
// 28 sometimes mistakes a running task for an ended one and removes its network. It logs this, but the swarm still
// lists the task as running.
func replaceLost(t *testing.T, all harness.Members, tasks []string) (lost []string) {
	t.Helper()
	for _, e := range all {
		log, err := os.ReadFile(e.Log())
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range tasks {
			id, err := e.Docker("inspect", "-f", "{{.Id}}", name)
			if err != nil || !strings.Contains(string(log), "cannot delete running task "+id) {
				continue
			}
			harness.Note("allowed in %s: the engine took the network of a running task away", t.Name())
			lost = append(lost, name)
			if out, err := e.Docker("rm", "-f", name); err != nil {
				t.Errorf("%s: %v %s", name, err, out)
			}
		}
	}
	return lost
}
