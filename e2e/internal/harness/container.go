//go:build e2e

package harness

import (
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Container is a container on one of the hosts.
type Container struct {
	Engine *Engine
	Name   string
	Addrs  []string // the container's addresses on the tested network
}

// Containers starts one container on each host, and one more on the first.
func (all Members) Containers(tb testing.TB, network string) []Container {
	tb.Helper()
	list := []Container{{Engine: all[0], Name: network + "0"}}
	for i, e := range all {
		list = append(list, Container{Engine: e, Name: fmt.Sprintf("%s%d", network, i+1)})
	}
	for i, b := range list {
		b.Engine.Run(tb, b.Name, "--network", network)
		list[i].Addrs = b.Engine.Addresses(tb, b.Name, network)
	}
	return list
}

// Probe runs the probe in the container.
func (b Container) Probe(args ...string) (string, error) {
	c, err := b.Engine.In(b.Name, append([]string{"/probe"}, args...)...)
	if err != nil {
		return "", err
	}
	out, err := Output(c)
	return strings.TrimSpace(out), err
}

// ReachAll checks that every container reaches every other one, by echo, TCP and UDP.
func ReachAll(tb testing.TB, list []Container) {
	tb.Helper()
	for _, from := range list {
		for _, to := range list {
			if from.Name == to.Name {
				continue
			}
			for _, a := range to.Addrs {
				from.Engine.Dials(tb, from.Name, a, to.Name)
				if out, err := from.Probe("ping", "-wait", Patience(), a); err != nil || strings.Contains(out, `"err"`) {
					tb.Errorf("%s pings %s at %s: %s %v", from.Name, to.Name, a, out, err)
				}
			}
		}
	}
}

// ProbeProcess is a command that runs until its stdin closes.
type ProbeProcess struct {
	cmd *exec.Cmd
	in  io.Closer
	Out Transcript
	Err Transcript
}

// Stop ends the command and returns its lines.
func (t *ProbeProcess) Stop(tb testing.TB) []string {
	tb.Helper()
	_ = t.in.Close()
	if err := t.cmd.Wait(); err != nil {
		tb.Errorf("%s: %v %s", strings.Join(t.cmd.Args, " "), err, t.Err.String())
	}
	return strings.Split(strings.TrimSpace(t.Out.String()), "\n")
}

// Last returns the time of the last echo reply that "probe beat" has printed.
func (t *ProbeProcess) Last(tb testing.TB) time.Time {
	tb.Helper()
	lines := strings.Fields(t.Out.String())
	ms, err := strconv.ParseInt(lines[len(lines)-1], 10, 64)
	if err != nil {
		tb.Fatalf("beat printed %q", lines)
	}
	return time.UnixMilli(ms)
}

// Start starts the probe in the container. It runs until the test ends or stop is called.
func (b Container) Start(tb testing.TB, args ...string) *ProbeProcess {
	tb.Helper()
	c, err := b.Engine.In(b.Name, append([]string{"/probe"}, args...)...)
	if err != nil {
		tb.Fatal(err)
	}
	t := &ProbeProcess{cmd: c}
	c.Stdout, c.Stderr, c.WaitDelay = &t.Out, &t.Err, waittest.Timeout
	if t.in, err = c.StdinPipe(); err != nil {
		tb.Fatal(err)
	}
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		// The probe is a child of nsenter, and may outlive it.
		_ = t.in.Close()
		KillProcess(c)
	})
	return t
}

// SourceSeenBy dials a probe server and returns the source address that the server saw, or the error. Dropped traffic
// would take the full timeout.
func (b Container) SourceSeenBy(to string) string {
	out, err := b.Probe("dial", "-timeout", Patience(), "tcp", to)
	if err != nil {
		return err.Error()
	}
	var a struct{ Src, Err string }
	if err := json.Unmarshal([]byte(out), &a); err != nil {
		return out
	}
	return a.Src + a.Err
}

// Facts returns the container's interfaces, as "probe facts" prints them.
func (b Container) Facts(tb testing.TB) []Iface {
	tb.Helper()
	out, err := b.Probe("facts")
	if err != nil {
		tb.Fatal(err)
	}
	ifs, err := ParseFacts(out)
	if err != nil {
		tb.Fatal(err)
	}
	return ifs
}

// IP runs busybox's ip in the container.
func (b Container) IP(args ...string) (string, error) {
	c, err := b.Engine.In(b.Name, append([]string{"/bin/busybox", "ip"}, args...)...)
	if err != nil {
		return "", err
	}
	return Output(c)
}
