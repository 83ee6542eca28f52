//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestRoutedGroupsHoldAcrossHosts runs a routed network on two hosts of a cluster, with static routes between them.
func TestRoutedGroupsHoldAcrossHosts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines; in make test-all, see TestRoutedGroupsFollowOtherHosts")
	const db, web, guest, unadvertised = 11, 21, 22, 99 // the ends of the addresses
	l := harness.NewLANOf(t, "lan0", "10.99.0.253/24", "fd99::253/64")
	s := &routedPair{router: l.Client}
	a := l.Host(t, "a", []string{"10.99.0.1/24", "fd99::1/64"}, nil, func(*harness.Engine) {})
	b := l.Host(t, "b", []string{"10.99.0.2/24", "fd99::2/64"}, nil, func(*harness.Engine) {})
	subnets := []string{"10.44.0.0/24", "fd44::/64"}
	join := func(e *harness.Engine, other []string) {
		e.InstallPlugin(t, "PEERS="+other[0], "SECRET="+harness.Secret, "UNDERLAY=lan0")
		e.WaitPlugin(t)
		e.WeftNetwork(t, "site", "-o", "mode=routed", "--subnet", subnets[0], "--ipv6", "--subnet", subnets[1],
			"-o", "policy=closed", "-o", "allow=web -> db tcp 80; lan -> db tcp 80", "-o", "egress_policy=internet")
		for f, subnet := range subnets {
			e.Net(t, "ip", "route", "add", subnet, "via", other[f])
		}
	}
	join(a, routedAddrsB)
	join(b, routedAddrsA)
	// The LAN's machine stands for a host outside the cluster: it sends from an address of the network.
	for f, addr := range routedAddrs(unadvertised) {
		l.Client.Net(t, "ip", "address", "add", addr, "dev", "lo", "nodad")
		l.Client.Net(t, "ip", "route", "add", subnets[f], "via", routedAddrsA[f], "src", addr)
		a.Net(t, "ip", "route", "add", addr, "via", []string{"10.99.0.253", "fd99::253"}[f])
	}

	type client = func(args ...string) *exec.Cmd
	start := func(e *harness.Engine, name, group string, n int) client {
		addrs := routedAddrs(n)
		e.Run(t, name, "--network", "name=site,driver-opt=group="+group, "--ip", addrs[0], "--ip6", addrs[1], harness.Image, "/probe", "serve", "tcp:80")
		in := commandsIn(t, e, name)
		return func(args ...string) *exec.Cmd { return in(append([]string{"/probe"}, args...)...) }
	}
	blocked := func(what string, from client) {
		t.Helper()
		for _, addr := range routedAddrs(db) {
			if out, _ := harness.Output(from("dial", "-timeout", "500ms", "tcp", port80(addr))); strings.Contains(out, `"db"`) {
				t.Errorf("%s reaches %s", what, addr)
			}
		}
	}
	weft := func(e *harness.Engine, args ...string) *exec.Cmd {
		return e.Inside(slices.Concat([]string{"env", "DOCKER_HOST=unix://" + e.Socket(), harness.Suite.Weft}, args,
			[]string{"--socket", e.State(t) + "/admin.sock"})...)
	}
	decides := func(from int, rule string) {
		t.Helper()
		waittest.For(t, "weft policy test names "+rule, func() error {
			out, _ := weft(a, "policy", "test", routedAddrs(from)[0], "db", "tcp", "80").CombinedOutput() // a denial has an exit code
			if !strings.Contains(string(out), rule) {
				return fmt.Errorf("it prints %s", out)
			}
			return nil
		})
	}
	setPolicy := func(e *harness.Engine, text string) {
		t.Helper()
		set := weft(e, "policy", "set", "site", "-")
		set.Stdin = strings.NewReader(text)
		if out, err := harness.Output(set); err != nil || strings.Contains(out, "this host only") {
			t.Fatalf("weft policy set: %v\n%s", err, out)
		}
	}

	start(a, "db", "db", db)
	fromGuest := start(b, "guest", "guest", guest)
	fromWeb := start(b, "web", "web", web)
	fromOutside := func(args ...string) *exec.Cmd {
		return l.Client.InNet(append([]string{harness.Suite.Probe}, args...)...)
	}
	decides(web, "allow web -> db")
	decides(guest, "policy=closed")
	s.answers(t, fromWeb, db, "db", routedAddrs(web)...)
	s.answers(t, fromOutside, db, "db", routedAddrs(unadvertised)...)
	blocked("a container of another group", fromGuest)

	setPolicy(b, "policy=closed\nallow * -> db\n") // From here on, only the server's host drops packets.
	a.KillPlugin(t)
	a.WaitPlugin(t)
	blocked("after a restart, a container of another group", fromGuest)
	s.answers(t, fromWeb, db, "db")

	setPolicy(a, "policy=closed\nallow "+strings.Join(routedAddrs(guest), ",")+" -> db\n")
	s.answers(t, fromGuest, db, "db")
	blocked("a container whose address no rule names", fromWeb)

	setPolicy(a, "deny web -> db\n")
	s.answers(t, fromGuest, db, "db")
	blocked("a denied group", fromWeb)
	blocked("an unadvertised address, despite a deny between groups,", fromOutside)

	b.Must(t, "rm", "-f", "web")
	s.answers(t, start(b, "successor", "guest", web), db, "db")
}
