//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// checkAnycastRecipe follows "One address on several hosts" in docs/routed.md. Both servers must answer at the anycast
// address, and open connections from their unique addresses, which end in 21 and 22.
func (s *routedPair) checkAnycastRecipe(t *testing.T) {
	t.Helper()
	const vip4, vip6 = "10.45.0.80", "fd44:5::80"
	hosts := []*engine{s.a, s.b}
	for i, e := range hosts {
		e.net(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=2")
		e.oursNetwork(t, "vip", "-o", "mode=routed", "--subnet", "10.45.0.0/24", "--ipv6", "--subnet", "fd44:5::/64")
		s.start(t, e, "any-"+e.name, 21+i, "-p", "80", "-p", "80/udp", "--sysctl", "net.ipv4.conf.all.rp_filter=2")
		e.must(t, "network", "connect", "--ip", vip4, "--ip6", vip6, "vip", "any-"+e.name)
	}
	s.a.oursNetwork(t, "other", "-o", "mode=routed", "--subnet", "10.45.1.0/24", "--ipv6", "--subnet", "fd44:6::/64")
	s.a.run(t, "outside", "--network", "other", "--ip", "10.45.1.9", "--ip6", "fd44:6::9", "-p", "80")
	router := func(args ...string) *exec.Cmd { return s.router.inNet(append([]string{suite.probe}, args...)...) }
	for i, e := range hosts {
		in := e.commandsIn(t, "any-"+e.name)
		probe := func(args ...string) *exec.Cmd { return in(append([]string{"/probe"}, args...)...) }
		s.answers(t, probe, 22-i, "any-"+hosts[1-i].name, routedAddrs(21+i)...)
		// A connection to another network takes the default route.
		for f, outside := range []string{"10.45.1.9", "fd44:6::9"} {
			awaitReply(t, probe, outside, routedAddrs(21 + i)[f])
		}
		awaitReply(t, router, vip4, "any-"+e.name)
		awaitReply(t, router, vip6, "any-"+e.name)
	}
}

// awaitReply connects to port 80 of an address until the reply has this server name or client address.
func awaitReply(t *testing.T, probe func(...string) *exec.Cmd, addr, want string) {
	t.Helper()
	waittest.For(t, want+" in the reply from "+addr, func() error {
		out, err := output(probe("dial", "-timeout", "1500ms", "tcp", port80(addr)))
		if err == nil && !strings.Contains(out, `"`+want+`"`) {
			err = fmt.Errorf("reply %s", out)
		}
		return err
	})
}

// checkAnycastWarning checks that weft doctor reports an automatic address from a whole subnet, and neither fixed
// addresses nor those from a range.
func (s *routedPair) checkAnycastWarning(t *testing.T) {
	t.Helper()
	s.a.must(t, "network", "connect", "--ip", "10.45.1.10", "other", "one")
	doctor := s.a.inside("env", "DOCKER_HOST=unix://"+s.a.socket(), suite.weft, "doctor", "--json", "--socket", s.a.state(t)+"/admin.sock")
	out, err := doctor.CombinedOutput()
	if strings.Count(string(out), `"accidental-anycast"`) != 1 || !strings.Contains(string(out), `"fd44:6::2 of one"`) {
		t.Errorf("weft doctor must report only the IPv6 address of container one (%v):\n%s", err, out)
	}
}
