//go:build e2e

package e2e

import (
	"bufio"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlaySwarmScalesToFiftyServices has 50 services of 10 tasks on five nodes. Each name leads to its tasks on
// every node. The summary says when the nodes learn that a task starts or ends. They drain a task before its end, so
// that time is negative.
//
//tier:soak 500 tasks
func TestOverlaySwarmScalesToFiftyServices(t *testing.T) {
	const services, replicas = 50, 10
	harness.OnlySoak(t, "50 services of 10 tasks on 5 nodes")
	all := newServing(t, "20", "20", "29", "29", "29")
	manager := all[0]
	for _, e := range all {
		e.Run(t, "client", "--network", "green")
	}
	start := time.Now()
	for i := range services {
		name := fmt.Sprintf("web%d", i)
		manager.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", name, "--network", "green", "--replicas", strconv.Itoa(replicas),
			"--hostname", name, harness.Image)
		if i%5 == 4 {
			harness.WaitLong(t, name+" and those before it run", func() error { return allRun(t, manager, i+1) })
		}
	}
	harness.Note("%d services of %d tasks on %d nodes ran after %v", services, replicas, len(all), time.Since(start).Round(time.Second))
	for _, e := range all {
		for i := range services {
			name := fmt.Sprintf("web%d", i)
			waittest.For(t, name+" answers on "+e.Name, func() error {
				if got, err := e.Answers("client", name); err != nil || got != name {
					return fmt.Errorf("%s answers, %w", got, err)
				}
				return nil
			})
		}
	}
	all.AwaitEntries(t, "green")
	for _, e := range all { // A busy engine is polled slowly, so tasks may follow long after their service answers.
		awaitBalancedTasks(t, e, services*replicas)
	}

	var news []chan time.Time
	for _, e := range all {
		news = append(news, serviceUpdates(t, e))
	}
	for _, x := range []struct {
		what  string
		tasks int
	}{{"start", replicas + 1}, {"die", replicas}} {
		var took []time.Duration
		for i := range 20 {
			before := time.Now()
			manager.Must(t, "service", "scale", "--detach", fmt.Sprintf("web%d=%d", i, x.tasks))
			var heard []time.Time
			for j, e := range all {
				select {
				case at := <-news[j]:
					heard = append(heard, at)
				case <-time.After(waittest.Timeout):
					t.Fatalf("%s learned nothing of a task's %s", e.Name, x.what)
				}
			}
			var at time.Time
			waittest.Until(t, "a container's "+x.what, func() bool {
				at = event(t, all, x.what, before)
				return !at.IsZero()
			})
			for _, h := range heard {
				took = append(took, h.Sub(at))
			}
			for settled := false; !settled; { // wait for the remaining entries of the change
				time.Sleep(time.Second)
				settled = true
				for _, ch := range news {
					for len(ch) > 0 {
						<-ch
						settled = false
					}
				}
			}
		}
		slices.Sort(took)
		harness.Note("after a task's %s, %d nodes know it: p50 %v, p99 %v, longest %v", x.what, len(all), took[len(took)/2].Round(time.Millisecond),
			took[len(took)*99/100].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
	}

	// Remove the services in batches, because all hosts share one kernel, which deletes links one after the other.
	for i := range services {
		manager.Must(t, "service", "rm", fmt.Sprintf("web%d", i))
		if i%5 == 4 {
			waittest.For(t, "the tasks end", func() error {
				n, left := 0, (services-1-i)*replicas+len(all)
				for _, e := range all {
					n += len(strings.Fields(e.Must(t, "ps", "-q")))
				}
				if n > left {
					return fmt.Errorf("%d containers run, want %d", n, left)
				}
				return nil
			})
		}
	}
	for _, e := range all {
		e.Must(t, "rm", "-f", "client")
	}
	all.Disband(t)
}

// allRun returns an error unless the swarm has this many services and all their tasks run.
func allRun(t *testing.T, e *harness.Engine, services int) error {
	t.Helper()
	n := 0
	for l := range strings.Lines(e.Must(t, "service", "ls", "--format", "{{.Name}} {{.Replicas}}")) {
		name, replicas, _ := strings.Cut(strings.TrimSpace(l), " ")
		if have, want, _ := strings.Cut(replicas, "/"); have != want {
			return fmt.Errorf("%s has %s", name, replicas)
		}
		n++
	}
	if n != services {
		return fmt.Errorf("there are %d services", n)
	}
	return nil
}

// slotTask matches the task's address in an element of a slots map, as nft lists it.
var slotTask = regexp.MustCompile(` : ([0-9.]+)`)

// awaitBalancedTasks waits until the service addresses on a host lead to this many tasks.
func awaitBalancedTasks(t *testing.T, e *harness.Engine, want int) {
	t.Helper()
	slots := "slots_" + e.Overlay(t, "green").Device
	waittest.For(t, e.Name+" balances over all tasks", func() error {
		elements, err := harness.Output(e.InNet("nft", "list", "map", "netdev", "weft_global", slots))
		if err != nil {
			return err
		}
		tasks := map[string]bool{}
		for _, match := range slotTask.FindAllStringSubmatch(elements, -1) {
			tasks[match[1]] = true
		}
		if len(tasks) != want {
			return fmt.Errorf("%d tasks, want %d", len(tasks), want)
		}
		return nil
	})
}

// serviceUpdates returns a channel with the times at which a host gets entries for service addresses.
func serviceUpdates(t *testing.T, e *harness.Engine) chan time.Time {
	t.Helper()
	c := e.InNet("nft", "monitor", "new", "elements")
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := waittest.Start(c, nil); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill() })
	ch := make(chan time.Time, 1<<16)
	go func() {
		for s := bufio.NewScanner(out); s.Scan(); {
			if strings.Contains(s.Text(), " slots_") {
				ch <- time.Now()
			}
		}
	}()
	time.Sleep(500 * time.Millisecond) // Give nft monitor time to start listening.
	return ch
}

// event returns the time at which a container started or ended, or the zero time. There must be at most one such event
// after since.
func event(t *testing.T, all harness.Members, what string, since time.Time) (at time.Time) {
	t.Helper()
	for _, e := range all {
		unix := func(x time.Time) string { return fmt.Sprintf("%d.%09d", x.Unix(), x.Nanosecond()) }
		out := e.Must(t, "events", "--since", unix(since), "--until", unix(time.Now()),
			"--filter", "type=container", "--filter", "event="+what, "--format", "{{.TimeNano}}")
		for w := range strings.FieldsSeq(out) {
			n, err := strconv.ParseInt(w, 10, 64)
			if err != nil || !at.IsZero() {
				t.Fatalf("%s: %s %q, want one on all hosts", e.Name, what, out)
			}
			at = time.Unix(0, n)
		}
	}
	return at
}
