//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// checkNeverOpen has policies under which web may reach api by UDP, and no one may reach vault.
var neverOpen = []string{
	"policy=closed\nallow web -> api udp 53\n",
	"policy=closed\nallow web -> api\nallow api -> web\ndeny web -> api tcp 8080\n",
	"policy=open\ndeny any -> vault\ndeny web -> api icmp\n",
}

// TestPolicyChangesLeakNoPacketsAcrossHosts changes policies on an overlay network, while a container on each host
// sends forbidden traffic.
func TestPolicyChangesLeakNoPacketsAcrossHosts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines under a flood; in make test-all, see TestPolicyChangesLeakNoPacketsOnBridge")
	all := harness.NewMembers(t, 2)
	all.Join(t)
	all.Network(t, "blue", "-o", "policy=closed", "-o", "allow=web -> api udp 53")
	checkNeverOpen(t, all, "blue", "10.44.1.200", "fd44::1:200")
}

// TestPolicyChangesLeakNoPacketsOnBridge changes policies on a bridge network.
//
//tier:essential a change of a policy opens nothing in between
func TestPolicyChangesLeakNoPacketsOnBridge(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6, "-o", "policy=closed", "-o", "allow=web -> api udp 53")
	checkNeverOpen(t, harness.Members{e}, "net1", "10.201.0.200", "fd00:201::200")
}

// checkNeverOpen has a container that every policy isolates, and two that send to it all the time. The policy changes, the
// plugin is killed meanwhile, the isolated container restarts, and its host reboots. No packet may reach that
// container.
func checkNeverOpen(t *testing.T, all harness.Members, network, addr4, addr6 string) {
	t.Helper()
	one, two := all[0], all[len(all)-1]
	vault := harness.Container{Engine: one, Name: "vault", Addrs: []string{addr4, addr6}}
	start := func(e *harness.Engine, name, group string, args ...string) {
		e.Run(t, name, append([]string{"--restart", "always", "-i", "--network", "name=" + network + ",driver-opt=group=" + group}, args...)...)
	}
	start(one, "vault", "vault", "--ip", addr4, "--ip6", addr6)
	start(one, "api", "api")
	start(one, "near", "web", harness.Image, "/probe", "knock", addr4, addr6)
	start(two, "far", "web", harness.Image, "/probe", "knock", addr4, addr6)
	far := harness.Container{Engine: two, Name: "far", Addrs: nil}
	api := func() string { return one.Addresses(t, "api", network)[0] + ":53" }
	gets(t, far, "udp/"+api())
	f := keeps(t, far, "flow", api())
	for i := range harness.Many(t, 200, 20, "more changes of a policy under traffic") {
		all[i%len(all)].SetPolicy(t, network, neverOpen[(i+1)%len(neverOpen)])
	}
	f.CheckNoLoss(t)
	untouched(t, vault, "while the policy changed")
	for range harness.Many(t, 10, 2, "more kills while a policy changes") {
		set, changes, killed := one.PolicySetter(t, network), atomic.Int64{}, atomic.Bool{}
		ended := make(chan error, 1)
		go func() {
			var err error
			for ; err == nil && !killed.Load(); changes.Add(1) {
				err = set(neverOpen[changes.Load()%int64(len(neverOpen))])
			}
			ended <- err
		}()
		waittest.For(t, "a change", func() error {
			if changes.Load() == 0 {
				return errors.New("none yet")
			}
			return nil
		})
		time.Sleep(time.Duration(rand.IntN(200)) * time.Millisecond) // a random delay lets the kill interrupt a policy change at any point
		one.Allow("restored: ", 0, 200, "the kill cuts off a change between record and kernel")
		one.KillPlugin(t)
		killed.Store(true)
		why := "between two changes"
		if err := <-ended; err != nil {
			why = harness.LastLine(err)
			why = why[strings.LastIndex(why, ".sock")+1:]
		}
		harness.Note("%s: killed after %d changes: %s", t.Name(), changes.Load(), why)
		one.WaitPlugin(t)
		one.CheckIdle(t)
	}
	untouched(t, vault, "while the plugin was killed")
	one.Must(t, "restart", "-t", "0", "vault")
	untouched(t, vault, "while it restarted")
	if len(all) == 1 || harness.Nightly(t.Name()+": a host boots") {
		one.CutPower(t)
		one.WaitPlugin(t)
		waittest.For(t, "the containers start again", func() error {
			out := one.Must(t, "ps", "--format", "{{.Names}}")
			if !strings.Contains(out, "vault") || !strings.Contains(out, "api") || !strings.Contains(out, "near") {
				return errors.New(out)
			}
			return nil
		})
		gets(t, far, "udp/"+api())
		untouched(t, vault, "while its host booted")
	}

	// Control: the same packets must arrive when the policy allows them.
	one.SetPolicy(t, network, "policy=open\n")
	waittest.For(t, "the knocks arrive", func() error {
		n, err := arrived(vault)
		if err == nil && n == 0 {
			err = errors.New("nothing arrives in an open network")
		}
		return err
	})
	cut(t, all, network, far, harness.Container{Engine: one, Name: "api", Addrs: one.Addresses(t, "api", network)})
	for _, e := range all {
		e.RemoveAll(t)
	}
	for _, e := range all {
		e.CheckClean(t)
	}
}

// cut changes the policy of an open network while a connection is busy. The connection must stop unless a rule allows
// it.
func cut(t *testing.T, all harness.Members, network string, from, to harness.Container) {
	t.Helper()
	open := keeps(t, from, "silence", to.Addrs[0]+":80")
	open.AwaitAnswer(t)
	all[0].SetPolicy(t, network, neverOpen[0])
	_ = open.In.Close()
	if err := open.Cmd.Wait(); err != nil {
		t.Errorf("a connection that no rule allows any more does not fall silent: %v %s", err, open.Result())
	}
}

// keeps starts a command of the probe that runs until its input closes.
func keeps(tb testing.TB, b harness.Container, args ...string) *harness.Streamer {
	tb.Helper()
	c, err := b.Engine.In(b.Name, append([]string{"/probe"}, args...)...)
	if err != nil {
		tb.Fatal(err)
	}
	return harness.StartUntilClosed(tb, c)
}

// arrived returns how many datagrams, echo requests and segments of connections the container's kernel has
// received since it started, whether or not a program wanted them.
func arrived(b harness.Container) (total int, err error) {
	c, err := b.Engine.In(b.Name, "busybox", "cat", "/proc/1/net/snmp", "/proc/1/net/snmp6")
	if err != nil {
		return 0, err
	}
	out, err := harness.Output(c)
	if err != nil {
		return 0, err
	}
	counts := map[string]string{}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	for i, l := range lines {
		f := strings.Fields(l)
		kind, ok := strings.CutSuffix(f[0], ":")
		switch {
		case !ok: // /proc/net/snmp6 has a name and a value in each line
			counts[f[0]] = f[1]
		case i%2 == 0: // /proc/net/snmp has a line of names before each line of values
			for j, v := range strings.Fields(lines[i+1])[1:] {
				counts[kind+f[j+1]] = v
			}
		}
	}
	for _, n := range []string{"UdpInDatagrams", "UdpNoPorts", "Udp6InDatagrams", "Udp6NoPorts", "TcpInSegs", "IcmpInEchos", "Icmp6InEchos"} {
		v, err := strconv.Atoi(counts[n])
		if err != nil {
			return 0, fmt.Errorf("the kernel's count of %s: %w", n, err)
		}
		total += v
	}
	return total, nil
}

// gets waits until the container receives a reply from a target of "probe ask", such as "tcp/10.0.0.2:80".
func gets(tb testing.TB, b harness.Container, target string) {
	tb.Helper()
	waittest.For(tb, b.Name+" asks "+target, func() error {
		out, err := b.Probe("ask", target)
		if err == nil && out != target+" answer" {
			err = errors.New(out)
		}
		return err
	})
}

// untouched fails if the container has received a packet since it started.
func untouched(tb testing.TB, b harness.Container, when string) {
	tb.Helper()
	if n, err := arrived(b); err != nil || n > 0 {
		tb.Errorf("%s: %d packets arrived in %s: %v", when, n, b.Name, err)
	}
}
