//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// manyRules returns n policy rules, of which the first allows the ports of the probe. All rules concern running
// containers, so each one is in the kernel.
func manyRules(n int) string {
	list := []string{"web -> api tcp 80 udp 53"}
	for i := range n - 1 {
		list = append(list, fmt.Sprintf("web -> api tcp %d", 10001+2*i))
	}
	return strings.Join(list, ";")
}

// guarded returns the options of the networks whose traffic is compared.
func guarded() map[string][]string {
	return map[string][]string{
		"off":      {"-o", "antispoof=false"},
		"one":      {"-o", "policy=closed", "-o", "allow=" + manyRules(1)},
		"thousand": {"-o", "policy=closed", "-o", "allow=" + manyRules(1000)},
	}
}

// BenchmarkPolicy compares round trips between containers of one host: without anti-spoofing and policy, with
// both, and with a thousand rules.
func BenchmarkPolicy(b *testing.B) {
	e := harness.NewEngine(b, nil)
	e.InstallPlugin(b)
	for n, options := range guarded() {
		e.WeftNetwork(b, n, options...)
	}
	comparePolicies(b, e, "bridge")
	e.RemoveAll(b)
	e.CheckClean(b)
}

// BenchmarkPolicyOverlay measures the cost of policies on overlay networks, where frames bypass the bridge unless there
// is a policy.
func BenchmarkPolicyOverlay(b *testing.B) {
	all := harness.NewMembers(b, 2)
	all.Join(b)
	i := 0
	for n, options := range guarded() {
		i++
		args := []string{"-o", "mode=overlay", "-o", fmt.Sprintf("vni=%d", i), "--subnet", fmt.Sprintf("10.44.%d.0/24", i)}
		all[0].WeftNetwork(b, n, append(args, options...)...)
	}
	comparePolicies(b, all[0], "overlay")
	for _, e := range all {
		e.RemoveAll(b)
		e.CheckClean(b)
	}
}

// comparePolicies pins client and server to separate processors. Their placement changes a round trip by up to 20 %,
// and the scheduler tends to leave each pair where it first put it.
func comparePolicies(b *testing.B, e *harness.Engine, kind string) {
	b.Helper()
	last := strconv.Itoa(runtime.NumCPU() - 1)
	commands := map[string]map[string]func() *exec.Cmd{"TCP": {}, "UDP": {}}
	for n := range guarded() {
		e.Run(b, "from-"+n, "--network", "name="+n+",driver-opt=group=web")
		e.Run(b, "to-"+n, "--network", "name="+n+",driver-opt=group=api", "--cpuset-cpus", last)
		at := e.Addresses(b, "to-"+n, n)[0]
		e.Dials(b, "from-"+n, at, "to-"+n)
		pid := e.ContainerPID(b, "from-"+n)
		commands["TCP"][n] = func() *exec.Cmd { return onFirstCPU(e.Enter(pid, "/probe", "rounds", "-tcp", at+":80", turnLength)) }
		commands["UDP"][n] = func() *exec.Cmd { return onFirstCPU(e.Enter(pid, "/probe", "rounds", at+":53", turnLength)) }
	}
	for b.Loop() {
		for _, proto := range []string{"TCP", "UDP"} {
			r := takeTurns(b, 25, commands[proto])
			for n := range r {
				b.ReportMetric(1e6/r.median(n), proto+"-"+n+"-us")
			}
			harness.Figure(kind+": "+proto+" round trips with policy and anti-spoofing, beside none", r.ratio("one", "off"))
			harness.Figure(kind+": "+proto+" round trips with 1,000 rules, beside 1", r.ratio("thousand", "one"))
		}
	}
}

// onFirstCPU pins a command to the first processor.
func onFirstCPU(c *exec.Cmd) *exec.Cmd {
	return exec.Command("taskset", append([]string{"-c", "0"}, c.Args...)...)
}

// BenchmarkPolicyChange measures the time from typing `weft policy set` on one host until the new rule lets a
// connection reach a container on each of three hosts.
func BenchmarkPolicyChange(b *testing.B) {
	all := harness.NewMembers(b, 3)
	all.Join(b)
	all.Network(b, "blue", "-o", "policy=closed")
	var servers, clients []string
	for _, e := range all {
		e.Run(b, "web", "--network", "blue")
		servers = append(servers, e.Address(b, "web", "blue")+":80")
		clients = append(clients, e.ContainerPID(b, "web"))
	}
	all.AwaitEntries(b, "blue")
	setPolicy := all[0].PolicySetter(b, "blue")
	change := func(policy string, opens bool) {
		if err := setPolicy(policy); err != nil {
			b.Fatal(err)
		}
		for i, e := range all {
			waittest.Until(b, "the policy is in effect", func() bool {
				out, err := harness.Output(e.Enter(clients[i], "/probe", "dial", "-timeout", "50ms", "tcp", servers[(i+1)%len(all)]))
				return err == nil && strings.Contains(out, `"err"`) != opens
			})
		}
	}
	for b.Loop() {
		var slowest time.Duration
		for range 10 {
			began := time.Now()
			change("policy=closed\nallow * -> * tcp 80\n", true)
			slowest = max(slowest, time.Since(began))
			change("policy=closed\n", false)
		}
		harness.Figure("a change of a policy on three hosts, slowest of ten, s", slowest.Seconds())
	}
}
