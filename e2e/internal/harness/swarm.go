//go:build e2e

package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// InitSwarm creates a swarm with only this host.
func (e *Engine) InitSwarm(tb testing.TB) {
	tb.Helper()
	e.allowSwarm()
	e.Must(tb, "swarm", "init", "--advertise-addr", e.VTEP())
}

// JoinSwarm joins a manager's swarm, as "manager" or "worker".
func (e *Engine) JoinSwarm(tb testing.TB, manager *Engine, as string) {
	tb.Helper()
	e.allowSwarm()
	token := manager.Must(tb, "swarm", "join-token", "-q", as)
	e.Must(tb, "swarm", "join", "--advertise-addr", e.VTEP(), "--token", token, manager.VTEP()+":2377")
}

// allowSwarm allows the log lines in which the plugin moves its rules back to the front of FORWARD. The engine may
// insert its own rules there at any time, when it creates the swarm's network.
func (e *Engine) allowSwarm() {
	e.Allow(" -I FORWARD ", 0, HookMoves, "the engine makes the network of the swarm")
}

// VTEP returns the address by which other hosts know this one.
func (e *Engine) VTEP() string {
	addr, _, _ := strings.Cut(e.Addrs[0], "/")
	return addr
}

// Task is the container and the address of one task of a swarm service.
type Task struct{ Container, Addr string }

// GlobalService creates a service with a task on each node. The service has no virtual IP unless the arguments request
// one.
func (e *Engine) GlobalService(tb testing.TB, name, network string, args ...string) {
	tb.Helper()
	if len(args) == 0 {
		args = []string{"--endpoint-mode", "dnsrr"}
	}
	args = append([]string{"service", "create", "--detach", "--no-resolve-image", "--name", name, "--network", network,
		"--mode", "global", "--hostname", "{{.Node.Hostname}}"}, args...)
	e.Must(tb, append(args, Image)...)
}

// Spread connects from a container to a service 40 times, and returns the names of the hosts whose tasks replied.
func (e *Engine) Spread(tb testing.TB, container, service string) string {
	tb.Helper()
	names := map[string]bool{}
	for range 40 {
		name, err := e.Answers(container, service, "-timeout", Patience())
		if err != nil {
			tb.Error(err)
			break
		}
		names[name] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(names)), " ")
}

// Answers connects from a container to a service's name or address, and returns the host name of the task that replies.
func (e *Engine) Answers(container, service string, flags ...string) (name string, err error) {
	c, err := e.In(container, slices.Concat([]string{"/probe", "dial", "-timeout", "2s"}, flags, []string{"tcp", service + ":80"})...)
	if err != nil {
		return "", err
	}
	out, err := Output(c)
	var answer struct{ Name, Err string }
	if err = errors.Join(err, json.Unmarshal([]byte(out), &answer)); err == nil && answer.Err != "" {
		err = errors.New(answer.Err)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %s does not reach %s: %w", e.Name, container, service, err)
	}
	return answer.Name, nil
}

// Talk checks that each task of a service reaches all of its tasks.
func (all Members) Talk(tb testing.TB, tasks []Task) {
	tb.Helper()
	for i, e := range all {
		for j, to := range all {
			e.Dials(tb, tasks[i].Container, tasks[j].Addr, to.Name)
		}
	}
}

// Finds waits until a container reaches another by name.
func (e *Engine) Finds(tb testing.TB, container, name string) {
	tb.Helper()
	waittest.For(tb, "by the name "+name, func() error {
		c, err := e.In(container, "/probe", "dial", "-timeout", "2s", "tcp", name+":80")
		if err != nil {
			return err
		}
		out, err := Output(c)
		if err == nil && strings.Contains(out, `"err"`) {
			err = errors.New(out)
		}
		return err
	})
}

// Disband waits until no container runs, removes the network green and dissolves the swarm. The first member, a
// manager, leaves last.
func (all Members) Disband(t *testing.T) {
	t.Helper()
	all.Empty(t)
	all[0].Must(t, "network", "rm", "green")
	for _, e := range slices.Backward(all) {
		e.CheckClean(t)
		e.Must(t, "swarm", "leave", "--force")
	}
}

// Tasks waits until each host runs one task of a service.
func (all Members) Tasks(tb testing.TB, service, network string) []Task {
	tb.Helper()
	tasks := make([]Task, len(all))
	err := waittest.Poll(func() error {
		for i, e := range all {
			ids := e.mustRunning(tb, "label", "com.docker.swarm.service.name="+service)
			if len(ids) != 1 {
				return fmt.Errorf("%s runs %d tasks", e.Name, len(ids))
			}
			addrs := e.Addresses(tb, ids[0], network)
			if len(addrs) == 0 {
				return fmt.Errorf("task on %s has no address", e.Name)
			}
			tasks[i] = Task{ids[0], addrs[0]}
		}
		return nil
	})
	if err != nil {
		states, statesErr := all[0].Docker("service", "ps", "--no-trunc", "--format", "{{.Node}} {{.CurrentState}} {{.Error}}", service)
		nodes, nodesErr := all[0].Docker("node", "ls")
		tb.Fatalf("one task on each host: %v\n%s\n%s", errors.Join(err, statesErr, nodesErr), states, nodes)
	}
	return tasks
}
