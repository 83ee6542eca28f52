//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// drainingSwarm has a manager, workers, and a container "client" on each node.
type drainingSwarm struct {
	nodes   harness.Members
	manager *harness.Engine
	grace   int // the seconds between a server's SIGTERM and its exit
}

// newDrainingSwarm forms a swarm of the hosts, with the network "green".
func newDrainingSwarm(t *testing.T, nodes harness.Members) drainingSwarm {
	t.Helper()
	s := drainingSwarm{nodes, nodes[0], harness.Many(t, 5, 2, "servers that take five seconds to exit")}
	s.manager.InitSwarm(t)
	for _, e := range nodes[1:] {
		e.JoinSwarm(t, s.manager, "worker")
	}
	for _, e := range nodes {
		e.InstallPlugin(t, "SCOPE=global", "engine.source="+e.Socket())
	}
	s.manager.WeftNetwork(t, "green", "--attachable", "--subnet", "10.45.0.0/16", "--ip-range", "10.45.128.0/17")
	for _, e := range nodes {
		e.Run(t, "client", "--network", "green")
	}
	return s
}

// create starts a service that closes its port at SIGTERM. Its health check keeps requests away until it listens.
func (s drainingSwarm) create(t *testing.T, service string, replicas int, args ...string) {
	t.Helper()
	s.manager.Must(t, slices.Concat([]string{
		"service", "create", "--detach", "--no-resolve-image", "--name", service, "--replicas", strconv.Itoa(replicas),
		"--health-cmd", "/probe dial -wait 1m tcp 127.0.0.1:80", "--health-interval", "1h",
		"--health-start-period", "1h", "--health-start-interval", "100ms", "--restart-delay", "0s",
	}, args, []string{harness.Image, "/probe", "graceful", fmt.Sprintf("%ds", s.grace)})...)
	s.await(t, service, replicas, nil)
}

// containers returns the IDs of a service's running containers on all nodes, and how many of them are healthy.
func (s drainingSwarm) containers(t *testing.T, service string) (ids []string, healthy int) {
	t.Helper()
	for _, e := range s.nodes {
		var list []struct {
			ID, Status string
			Labels     map[string]string
		}
		if err := e.Get("/containers/json", &list); err != nil {
			t.Fatal(err)
		}
		for _, c := range list {
			if c.Labels["com.docker.swarm.service.name"] != service {
				continue
			}
			ids = append(ids, c.ID)
			if strings.HasSuffix(c.Status, "(healthy)") {
				healthy++
			}
		}
	}
	return ids, healthy
}

// await waits until a service has this many containers, all healthy, and none of the old ones.
func (s drainingSwarm) await(t *testing.T, service string, replicas int, old []string) {
	t.Helper()
	waittest.For(t, service+" converges", func() error {
		ids, healthy := s.containers(t, service)
		stale := slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(old, id) })
		if stale || len(ids) != replicas || healthy != replicas {
			return fmt.Errorf("%d of %.12s are healthy; want %d, without %.12s", healthy, ids, replicas, old)
		}
		return nil
	})
}

// update replaces all tasks of a service, one after the other.
func (s drainingSwarm) update(t *testing.T, service, order string) {
	t.Helper()
	old, _ := s.containers(t, service)
	s.manager.Must(t, "service", "update", "--detach", "--force", "--no-resolve-image", "--update-order", order, service)
	s.await(t, service, len(old), old)
}

func (s drainingSwarm) disband(t *testing.T, services ...string) {
	t.Helper()
	s.manager.Must(t, append([]string{"service", "rm"}, services...)...)
	for _, e := range s.nodes {
		e.Must(t, "rm", "-f", "client")
	}
	s.nodes.Disband(t)
}

// clientProbe returns a command of the probe in a node's container "client".
func clientProbe(t *testing.T, e *harness.Engine, args ...string) *exec.Cmd {
	t.Helper()
	c, err := e.In("client", append([]string{"/probe"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// requireRequests opens 20 connections a second from each node until the test ends. The test fails if one has an error.
func requireRequests(t *testing.T, nodes harness.Members, to string) {
	t.Helper()
	for _, e := range nodes {
		e.Finds(t, "client", to)
		probe := harness.StartUntilClosed(t, clientProbe(t, e, "requests", to+":80"))
		probe.AwaitAnswer(t)
		go func() { // all probes finish side by side
			<-t.Context().Done()
			_ = probe.In.Close()
		}()
		t.Cleanup(func() {
			var results map[string]int
			if err := probe.Cmd.Wait(); err != nil || json.Unmarshal([]byte(probe.Result()), &results) != nil {
				t.Errorf("%s: the probe printed %q: %v", e.Name, probe.Out, err)
			}
			t.Logf("connections from %s to %s: %v", e.Name, to, results)
			for result, n := range results {
				if result != "ok" {
					t.Errorf("%d connections from %s to %s: %s", n, e.Name, to, result)
				}
			}
		})
	}
}

// newCurrentHosts returns three hosts with Docker 29.
func newCurrentHosts(t *testing.T) (hosts harness.Members) {
	t.Helper()
	version, err := harness.ChooseVersion("29")
	if err != nil {
		t.Fatal(err)
	}
	l := harness.NewLAN(t)
	for i := 1; i <= 3; i++ {
		hosts = append(hosts, l.HostOf(t, version, fmt.Sprintf("host%d", i), []string{harness.UnderlayAddr(i) + "/24"}, nil, func(*harness.Engine) {}))
	}
	return hosts
}

func TestSwarmLosesNoRequestWhenTasksStop(t *testing.T) {
	t.Parallel()
	const fixed = "10.45.9.10"
	s := newDrainingSwarm(t, newCurrentHosts(t))
	s.create(t, "web", 3, "--network", "green")
	s.create(t, "fixed", 1, "--network", "name=green,driver-opt=ip="+fixed, "--constraint", "node.hostname==host2")

	t.Run("rolling updates", func(t *testing.T) {
		requireRequests(t, s.nodes, "web")
		for range harness.Many(t, 10, 1, "twenty rolling updates") {
			s.update(t, "web", "start-first")
			s.update(t, "web", "stop-first")
		}
	})
	t.Run("update behind a fixed address", func(t *testing.T) {
		requireRequests(t, s.nodes, fixed)
		s.update(t, "fixed", "start-first")
	})
	// The task cannot tell two connections from one source port apart. The manual says that the later one wins.
	t.Run("one source port to a service and its task", func(t *testing.T) {
		other := harness.StartUntilClosed(t, clientProbe(t, s.manager, "stream", "fixed:80"))
		other.AwaitAnswer(t)
		task := s.nodes[1:2].Tasks(t, "fixed", "green")[0]
		if _, err := harness.Output(clientProbe(t, s.manager, "same-port", "fixed:80", task.Addr+":80")); err != nil {
			t.Error(err)
		}
		other.Finish(t, "a connection to the service from another port")
	})
	t.Run("drain", func(t *testing.T) {
		tasksOn := func(e *harness.Engine) []string {
			return strings.Fields(e.Must(t, "ps", "-q", "--no-trunc", "--filter", "label=com.docker.swarm.service.name=web"))
		}
		worker := s.nodes[2]
		if len(tasksOn(worker)) == 0 { // updates may leave one node without a task
			worker = s.nodes[1]
		}
		old := tasksOn(worker)
		if len(old) == 0 {
			t.Fatal("no worker has a task")
		}
		requireRequests(t, s.nodes, "web")
		s.manager.Must(t, "node", "update", "--availability", "drain", worker.Name)
		s.await(t, "web", 3, old)
	})
	t.Run("scale-down", func(t *testing.T) {
		requireRequests(t, s.nodes, "web")
		s.manager.Must(t, "service", "scale", "--detach", "web=1")
		s.await(t, "web", 1, nil)
	})
	s.disband(t, "web", "fixed")
}
