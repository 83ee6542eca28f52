//go:build e2e

package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// ProcessorTime is what a command has cost a host.
type ProcessorTime struct {
	Command time.Duration // the command and the programs that it ran
	Plugin  time.Duration // the plugin and the programs that it ran
	Engine  time.Duration // dockerd, containerd and the programs that they ran, but not the containers' shims and runc
}

// Total returns the time of all processes.
func (t ProcessorTime) Total() time.Duration { return t.Command + t.Plugin + t.Engine }

// MeasureCommand runs a command like [Output], and returns its cost. Of a plugin that the command restarts, only the
// new process counts.
func (e *Engine) MeasureCommand(tb testing.TB, c *exec.Cmd) (cost ProcessorTime, out string, err error) {
	tb.Helper()
	before := e.daemonTimes(tb)
	out, err = Output(c)
	if c.ProcessState == nil {
		tb.Fatal(err)
	}
	cost.Command = c.ProcessState.UserTime() + c.ProcessState.SystemTime()
	for d, used := range e.daemonTimesOnceIdle(tb) {
		if d.program == "weft" {
			cost.Plugin += used - before[d]
		} else {
			cost.Engine += used - before[d]
		}
	}
	return cost, out, err
}

// daemon is a process of a host, with its ID on the real machine.
type daemon struct {
	pid     int
	program string
}

// daemonTimesOnceIdle is like daemonTimes, after the work that goes on behind a response: deletions, queries that the
// plugin no longer waits for, and the collection of garbage. It waits for at most about two seconds.
func (e *Engine) daemonTimesOnceIdle(tb testing.TB) map[daemon]time.Duration {
	tb.Helper()
	const interval, idleUse, mostIntervals = 50 * time.Millisecond, time.Millisecond, 40
	times := e.daemonTimes(tb)
	for range mostIntervals {
		time.Sleep(interval)
		earlier := times
		times = e.daemonTimes(tb)
		var used time.Duration
		for d := range times {
			used += times[d] - earlier[d]
		}
		if used <= idleUse {
			break
		}
	}
	return times
}

// daemonTimes returns the processor time that the host's dockerd, containerd and plugins have used so far.
func (e *Engine) daemonTimes(tb testing.TB) map[daemon]time.Duration {
	tb.Helper()
	hostNet, err := os.Readlink("/proc/" + e.PID() + "/ns/net")
	if err != nil {
		tb.Fatal(err)
	}
	dirs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		tb.Fatal(err)
	}
	times := map[daemon]time.Duration{}
	for _, dir := range dirs {
		// Any process can end meanwhile, so one that cannot be read is left out.
		if net, _ := os.Readlink(dir + "/ns/net"); net != hostNet {
			continue
		}
		comm, _ := os.ReadFile(dir + "/comm")
		program := strings.TrimSpace(string(comm))
		if !slices.Contains([]string{"dockerd", "containerd", "weft"}, program) {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(dir))
		if used, err := processorTimeOf(pid); err == nil {
			times[daemon{pid, program}] = used
		}
	}
	if len(times) == 0 {
		tb.Fatalf("%s: found no process of dockerd", e.Name)
	}
	return times
}

// processorTimeOf returns the time of a process and of its children that have ended. /proc counts in steps of 10 ms, so
// the time of the process itself comes from its clock.
func processorTimeOf(pid int) (time.Duration, error) {
	const schedulerClock = 2
	clock := int32(^pid<<3 | schedulerClock) // This is what clock_getcpuclockid(3) returns.
	var own unix.Timespec
	if err := unix.ClockGettime(clock, &own); err != nil {
		return 0, err
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, afterName, _ := strings.Cut(string(stat), ") ")
	used := time.Duration(own.Nano())
	for _, field := range strings.Fields(afterName)[13:15] { // These are cutime and cstime.
		ticks, err := strconv.Atoi(field)
		if err != nil {
			return 0, err
		}
		used += time.Duration(ticks) * 10 * time.Millisecond
	}
	return used, nil
}
