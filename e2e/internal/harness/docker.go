//go:build e2e

package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Docker runs the CLI against this engine.
func (e *Engine) Docker(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waittest.Timeout)
	defer cancel()
	all := slices.Concat(e.Client[1:], []string{"-H", "unix://" + e.Socket()}, args)
	c := exec.CommandContext(ctx, e.Client[0], all...)
	c.Env = append(HostEnv(), "DOCKER_CONFIG="+e.Dir, "DOCKER_CONTEXT=default")
	c.Env = append(c.Env, "GOGC=off", "GOMAXPROCS=1") // These save processor time in a short-lived program.
	out, err := Output(c)
	return strings.TrimSpace(out), err
}

// Must runs the docker CLI and fails the test if the command fails.
func (e *Engine) Must(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := e.Docker(args...)
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

// Refuses fails unless a docker command returns a one-line error with these words.
func (e *Engine) Refuses(tb testing.TB, words []string, args ...string) {
	tb.Helper()
	_, err := e.Docker(args...)
	if err == nil {
		tb.Errorf("%s: accepted: docker %s", e.Name, strings.Join(args, " "))
		return
	}
	line := waitCanceled.ReplaceAllString(LastLine(err), "")
	// After "docker run", the client adds its own hint.
	line, _, _ = strings.Cut(strings.TrimSpace(line), "\nSee 'docker run --help'")
	line, _, _ = strings.Cut(line, "\n\nRun 'docker run --help'")
	if strings.Contains(strings.TrimSpace(line), "\n") {
		tb.Errorf("%s: more than one line: %s", e.Name, line)
	}
	for _, w := range words {
		if !strings.Contains(line, w) {
			tb.Errorf("%s: docker %s: the error does not say %q: %s", e.Name, strings.Join(args, " "), w, line)
		}
	}
	tb.Logf("%s: %s", e.Name, line)
}

// Run starts a container of the probe image. The engine stops it with SIGTERM, at which the probe exits.
func (e *Engine) Run(tb testing.TB, name string, args ...string) {
	tb.Helper()
	if err := e.TryRun(name, args...); err != nil {
		tb.Fatalf("container %s: %v", name, err)
	}
}

func (e *Engine) TryRun(name string, args ...string) error {
	all := slices.Concat([]string{"run", "-d", "--name", name, "--hostname", name}, args)
	if !slices.Contains(all, Image) {
		all = append(all, Image)
	}
	_, err := e.Docker(all...)
	return err
}

// In returns a command in a container's network and files, without the 100 ms that the engine needs
// for an exec.
func (e *Engine) In(container string, args ...string) (*exec.Cmd, error) {
	c, err := e.tryInspect(container)
	if err != nil {
		return nil, err
	}
	return e.Enter(strconv.Itoa(c.State.Pid), args...), nil
}

// Enter returns a command in the namespaces of a process of this host. The first nsenter gives
// access to the host's /proc, where the process ID is valid.
func (e *Engine) Enter(pid string, args ...string) *exec.Cmd {
	return e.Inside(append([]string{"nsenter", "-t", pid, "-n", "-m", "-u", "--"}, args...)...)
}

// WeftNetwork creates a weft network.
func (e *Engine) WeftNetwork(tb testing.TB, name string, args ...string) {
	tb.Helper()
	all := slices.Concat([]string{"network", "create", "-d", Driver, "--ipam-driver", Driver}, args, []string{name})
	e.Must(tb, all...)
}

// RemoveAll removes every container and every weft network.
func (e *Engine) RemoveAll(tb testing.TB) {
	tb.Helper()
	var containers, networks []struct{ ID, Driver string }
	if err := errors.Join(e.Get("/containers/json?all=1", &containers), e.Get("/networks", &networks)); err != nil {
		tb.Fatal(err)
	}
	const atOnce = 20 // With more, containerd misses its own time limits on a busy machine.
	for some := range slices.Chunk(containers, atOnce) {
		args := []string{"rm", "-f"}
		for _, c := range some {
			args = append(args, c.ID)
		}
		e.Must(tb, args...)
	}
	var ids []string
	for _, n := range networks {
		if n.Driver == Driver {
			ids = append(ids, n.ID)
		}
	}
	if err := e.RemoveNetworks(tb, ids); err != nil {
		tb.Fatal(err)
	}
}

// RemoveNetworks removes unused networks. Engine 20.10 miscounts endpoints that are removed at the same moment, with
// its own driver too. A restart corrects the count, and is allowed once per test. The engine's containers and the
// plugin's endpoints prove that the count is wrong.
func (e *Engine) RemoveNetworks(tb testing.TB, names []string) error {
	tb.Helper()
	if len(names) == 0 {
		return nil
	}
	e.CheckIdle(tb)
	e.CheckAddresses(tb)
	_, err := e.Docker(append([]string{"network", "rm"}, names...)...)
	if err == nil || Suite.Version.Major >= 28 || !strings.Contains(err.Error(), "has active endpoints") {
		return err
	}
	e.seen.mu.Lock()
	e.seen.recount++
	n := e.seen.recount
	e.seen.mu.Unlock()
	Note("allowed, %d of 1 on this engine: %s: engine 20.10 lost count of a network's endpoints", n, tb.Name())
	if n > 1 {
		return fmt.Errorf("for the second time: %w", err)
	}
	var left []string
	for _, n := range names {
		id, err := e.Docker("network", "inspect", "-f", "{{.Id}}", n)
		if err != nil {
			continue // The network is already removed.
		}
		left = append(left, n)
		if out := e.Must(tb, "ps", "-aq", "--filter", "network="+id); out != "" {
			return fmt.Errorf("network %s has containers: %s", n, out)
		}
		for _, p := range e.plugins(tb) {
			s, err := p.Status()
			if err != nil {
				return err
			}
			for _, x := range s.Endpoints {
				if x.Network == id {
					return fmt.Errorf("the plugin has endpoint %s of network %s, whose container is gone", x.ID, n)
				}
			}
		}
	}
	e.Stop(tb)
	e.Start(tb)
	_, err = e.Docker(append([]string{"network", "rm"}, left...)...)
	return err
}

// Compose runs Compose against this engine. That is Compose 2.40 from Docker 29 on, and for files that require it.
// Debian 12's Compose 1 serves the older engines, and stands in for 5.5.1, since both pass `ipam: options` on.
func (e *Engine) Compose(file, project string, args ...string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	program := []string{"docker-compose"}
	needs := func(version string) bool { return strings.Contains(string(text), "Compose "+version) }
	if needs("2.27.1") || Suite.Version.Major >= 29 && !needs("5.5.1") {
		dir, client, err := Tree("29")
		if err != nil {
			return err
		}
		program = append(client[:len(client)-1], filepath.Join(dir, "usr/libexec/docker/cli-plugins/docker-compose"))
	}
	c := exec.Command(program[0], slices.Concat(program[1:], []string{"-f", file, "-p", project}, args)...)
	c.Env = append(HostEnv(), "DOCKER_HOST=unix://"+e.Socket(), "DOCKER_CONFIG="+e.Dir, "COMPOSE_HTTP_TIMEOUT=120",
		"DOCKER_BUILDKIT=0", "PARENT=lan0", "WG_CONF="+filepath.Join(e.Dir, "wg0.conf"))
	_, err = Output(c)
	return err
}

func LastLine(err error) string {
	if err == nil {
		return ""
	}
	s := err.Error()
	return s[strings.LastIndex(s, "exit status"):]
}

// waitCanceled matches a line that Docker 20.10's client may log around an error, when it stops waiting for a
// container that did not start. A race between its goroutines decides whether the line appears.
var waitCanceled = regexp.MustCompile(`time="[^"\n]*" level=error msg="error waiting for container: context canceled"\n?`)
