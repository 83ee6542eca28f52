//go:build e2e

package promises

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Check tries every path, and fails for each one that contradicts the manual.
func (s *Site) Check(t *testing.T) {
	t.Helper()
	s.check(t, s.paths())
}

// check returns the open paths. It repeats those that should be open, because silence may be due to a busy machine,
// unless a leak has failed the test already.
func (s *Site) check(t *testing.T, paths []path) map[path]bool {
	t.Helper()
	open := s.try(t, paths)
	silent := func() []path {
		return slices.DeleteFunc(slices.Clone(paths), func(p path) bool { return open[p] || judge(p) != mustBeOpen })
	}
	leaks := func() []path {
		return slices.DeleteFunc(slices.Clone(paths), func(p path) bool { return !open[p] || judge(p) != mustBeClosed })
	}
	for end := time.Now().Add(waittest.Timeout); len(silent()) > 0 && len(leaks()) == 0 && time.Now().Before(end); {
		maps.Copy(open, s.try(t, silent()))
	}
	for _, late := range s.arrived(t, paths) {
		open[late] = true
	}
	report(t, "no reply, although the manual says open", silent())
	report(t, "OPEN, although the manual says closed", leaks())
	report(t, "the server sees another address than the client's", slices.DeleteFunc(slices.Clone(paths), s.keepsClientAddress))
	return open
}

// keepsClientAddress reports whether the server has seen its outside client's own address, or need not.
func (s *Site) keepsClientAddress(p path) bool {
	client, isOutside := p.outsideClient()
	seenAs, hasReplied := s.clientSeenAs[p]
	return !isOutside || !hasReplied || judge(p) != mustBeOpen || p.container.masqueradesClients() || seenAs == client.String()
}

// CheckReloads reloads the host's firewall with `flush ruleset`, as Debian's nftables.service does. Meanwhile, the
// containers whose restriction needs no firewall send without a pause.
func (s *Site) CheckReloads(t *testing.T, reloads int) {
	t.Helper()
	closed := slices.DeleteFunc(s.paths(), func(p path) bool {
		leavesHost := p.isObserved() && p.kind != toHost
		return !leavesHost || !p.container.holdsWithoutFirewall || judge(p) != mustBeClosed
	})
	var stops []func()
	for c, list := range observedByContainer(closed) {
		stops = append(stops, s.flood(t, c, list))
	}
	const linesPerContainer = 1000 // The plugin logs each element of its sets, and the internet is a long list of prefixes.
	for _, line := range []string{"restored: ", "repaired: "} {
		s.engine.Allow(line, 0, linesPerContainer*reloads*len(s.containers), "the test reloads the firewall")
	}
	for range reloads {
		hadRules := s.hasWeftRules(t) // Macvlan networks need none.
		s.engine.Net(t, "nft", "flush ruleset\n"+observerTable)
		waittest.Until(t, "weft has restored its rules", func() bool { return s.hasWeftRules(t) == hadRules })
		s.engine.Reconcile(t)
	}
	for _, stop := range stops {
		stop()
	}
	report(t, "OPEN during a reload", s.arrived(t, closed))
}

func (s *Site) hasWeftRules(t *testing.T) bool {
	t.Helper()
	return strings.Contains(s.engine.Net(t, "nft", "list", "tables"), "inet weft")
}

// flood lets a container send on its paths until stop is called. It returns after the first round.
func (s *Site) flood(t *testing.T, c *container, paths []path) (stop func()) {
	t.Helper()
	sender := s.scatter(c, paths, "-repeat")
	var out harness.Transcript
	sender.Stdout, sender.Stderr = &out, &out
	input, err := sender.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := sender.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = input.Close() }) // It is closed already, unless the test has ended early.
	waittest.Until(t, c.name+" sends", func() bool { return strings.Contains(out.String(), "sending") })
	return func() {
		_ = input.Close() // Wait reports a sender that has failed.
		if err := sender.Wait(); err != nil {
			t.Errorf("%s: %v: %s", c.name, err, out.String())
		}
	}
}

// report fails with one line for each container and kind of path.
func report(t *testing.T, what string, paths []path) {
	t.Helper()
	transports := map[string][]string{}
	for _, p := range paths {
		group := fmt.Sprintf("%s: %s", p.container.name, p.kind)
		transports[group] = append(transports[group], p.transport())
	}
	for _, group := range slices.Sorted(maps.Keys(transports)) {
		slices.Sort(transports[group])
		t.Errorf("%s: %s %v", what, group, transports[group])
	}
}
