package kernel

import (
	"context"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// atStep is a context that calls a function at the n-th call of Err. The firewall calls Err before each object and each
// transaction.
type atStep struct {
	context.Context
	left  int
	do    func()
	fired bool
}

func (c *atStep) Err() error {
	c.left--
	if c.left == 0 {
		c.fired = true
		c.do()
	}
	return c.Context.Err()
}

// interrupted calls f with a context that calls do at its n-th step. do may end the goroutine, like
// a killed process: nothing is undone.
func interrupted(t *testing.T, host *netnstest.NS, n int, do func(), f func(context.Context) error) (fired bool, err error) {
	t.Helper()
	ctx := &atStep{Context: t.Context(), left: n, do: do}
	done := make(chan struct{})
	go func() {
		defer close(done)
		host.Do(func() { err = f(ctx) })
	}()
	<-done
	return ctx.fired, err
}

// The test interrupts the creation and the removal of a network at every step: between two transactions of the
// firewall, the process is killed or another program deletes the table. The next call, or the next process, must
// complete the firewall, and then find nothing to do.
func TestFirewallRecoversFromInterruptionAtEveryStep(t *testing.T) {
	tiertest.OnlyAll(t, "rebuilds the tables for every step")
	flush := func(_ *Kernel, host *netnstest.NS) { host.Exec("nft", "flush", "ruleset") }
	for name, do := range map[string]func(k *Kernel, host *netnstest.NS){
		"killed":             func(*Kernel, *netnstest.NS) { runtime.Goexit() },
		"flushed":            flush,
		"flushed and killed": func(k *Kernel, host *netnstest.NS) { flush(k, host); runtime.Goexit() },
	} {
		t.Run(name, func(t *testing.T) {
			x := interruption{do: do, killed: strings.HasSuffix(name, "killed")}
			x.s = network()
			x.s.Veths, x.s.Sockets = x.s.Veths[2:], x.s.Sockets[:1]
			x.s.Forward4, x.s.Forward6 = true, true
			x.k, x.host = newKernel(t)
			ensure(t, x.k, x.s)
			x.full = x.list()
			for n := 1; x.removing(t, n); n++ {
			}
			for n := 1; x.making(t, n); n++ {
			}
			t.Logf("%d interruptions, %d with a part of the elements in the firewall", x.count, x.between)
			if x.between < 2 {
				t.Error("none was between two transactions")
			}
		})
	}
}

// interruption is one way to interrupt the firewall, with counters of how often it happened.
type interruption struct {
	do             func(k *Kernel, host *netnstest.NS)
	killed         bool
	k              *Kernel
	host           *netnstest.NS
	s              datapath.State
	full           string // the listing of the table when it has all elements of s
	count, between int
}

func (x *interruption) list() string {
	return x.host.Exec("nft", "-s", "list", "table", "inet", "weft")
}

// cut interrupts f at the n-th step, and simulates a restart if the interruption killed the process.
func (x *interruption) cut(t *testing.T, n int, f func(context.Context) error) (fired bool) {
	t.Helper()
	part := false
	fired, err := interrupted(t, x.host, n, func() {
		out, err := x.host.Output("nft", "-s", "list", "table", "inet", "weft")
		part = err == nil && strings.Contains(out, `"wfnet"`) && out != x.full
		x.do(x.k, x.host)
	}, f)
	if err != nil {
		t.Errorf("step %d: what can be tried again is an error: %v", n, err)
	}
	if !fired {
		return false
	}
	x.count++
	if part {
		x.between++
	}
	if x.killed {
		x.reopen(t)
	}
	return true
}

func (x *interruption) removing(t *testing.T, n int) (fired bool) {
	t.Helper()
	fired = x.cut(t, n, func(ctx context.Context) error { return x.k.Remove(ctx, x.s) })
	remove(t, x.k, x.s)
	have := owned(t, x.k)
	have.Forward4, have.Forward6 = false, false
	if !have.Empty() {
		t.Errorf("step %d: left are\n%s", n, have)
	}
	x.whole(t, n)
	return fired
}

func (x *interruption) making(t *testing.T, n int) (fired bool) {
	t.Helper()
	remove(t, x.k, x.s)
	x.host.Exec("sysctl", "-qw", "net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0")
	x.host.Exec("nft", "flush", "ruleset")
	x.reopen(t)
	fired = x.cut(t, n, func(ctx context.Context) error { _, err := x.k.Ensure(ctx, x.s); return err })
	x.whole(t, n)
	return fired
}

// whole creates all of s, and checks that it is complete and that nothing remains to be done.
func (x *interruption) whole(t *testing.T, n int) {
	t.Helper()
	ensure(t, x.k, x.s)
	if lines := ensure(t, x.k, x.s); len(lines) > 0 {
		t.Errorf("step %d: there was something left to do: %q", n, lines)
	}
	wantState(t, x.k, x.s)
	if d := cmp.Diff(sortedLines(x.full), sortedLines(x.list())); d != "" {
		t.Errorf("step %d: the table is not what it would have been:\n%s", n, d)
	}
}

// reopen closes the Kernel, unless it is closed, and opens a new one, like a restart of the plugin.
func (x *interruption) reopen(t *testing.T) {
	t.Helper()
	x.k.Close()
	k, err := New(Config{Log: discard()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	k.resolvConf = x.k.resolvConf
	x.k = k
}
