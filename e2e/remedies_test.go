//go:build e2e

package e2e

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// remedySites is the table of TestPrintedRemediesCureTheirFaults. Codes without a case are listed in
// testdata/remedies-not-typed.txt.
var remedySites = slices.Concat(
	pluginRemedies, containerRemedies, hostRemedies, lanRemedies, clusterRemedies, explainRemedies, mistakeRemedies, otherProgramRemedies,
)

// remedySite has cases that run one after the other on the same hosts.
type remedySite struct {
	name string
	// start makes the hosts. The user sits at the first one. By default, there is one host with the plugin.
	start func(t *testing.T) site
	cases []remedyCase
}

// remedyCase is a fault, and how a user follows weft's advice about it. Every step is optional.
type remedyCase struct {
	finding  string // the code that weft doctor reports, or ""
	cause    string // the code that weft explain reports, or ""
	question string // the arguments of weft explain
	asksThen string // the arguments afterwards, if the remedy says to use another name or address
	when     string // distinguishes the cases of one code

	setUp step // makes networks and containers that work
	fault step // causes the fault

	says  []string // words that the remedy must have, in this order, such as what it opens
	first step     // does what the remedy asks for in words
	// types selects the printed commands by their first words. They are typed in this order, as printed.
	types []string
	// fills has pairs of a placeholder, such as ADDRESS, and what the user writes in its place.
	fills []string

	stopped []string // the containers that need not run afterwards
	leaves  []string // the other warnings and errors that doctor may have afterwards
	check   step     // checks what the finding's absence does not prove
	undo    step     // reverts changes to the hosts; the runner removes containers and networks

	opensToLAN []string // what the LAN's client reaches only after a remedy of weft explain; see reachedFromLAN

	inTestAll bool // the case also runs in make test-all, which omits the nightly cases
}

// step is a part of a case.
type step func(u *siteUser)

// shell returns a step that runs a script on the user's host.
func shell(script string) step {
	return func(u *siteUser) { u.runs(script) }
}

// inOrder joins steps.
func inOrder(steps ...step) step {
	return func(u *siteUser) {
		for _, s := range steps {
			s.run(u)
		}
	}
}

func (s step) run(u *siteUser) {
	if s != nil {
		s(u)
	}
}

func (c remedyCase) name() string {
	return strings.TrimSpace(cmp.Or(c.finding, c.cause) + " " + c.when)
}

// TestPrintedRemediesCureTheirFaults causes faults, and types the commands that weft doctor and weft explain print.
// Afterwards, the fault must be gone, no other may have appeared, and the containers must run.
func TestPrintedRemediesCureTheirFaults(t *testing.T) {
	t.Parallel()
	for _, s := range remedySites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.run(t)
		})
	}
}

func (s remedySite) run(t *testing.T) {
	t.Helper()
	cases := s.cases
	isNightly := func(c remedyCase) bool { return !c.inTestAll }
	if early := slices.DeleteFunc(slices.Clone(cases), isNightly); len(early) == 0 {
		harness.OnlyNightly(t, "all cases")
	} else if !harness.Nightly(t.Name() + ": most cases") {
		cases = early
	}
	start := s.start
	if start == nil {
		start = oneHostSite
	}
	hosts := start(t)
	for _, c := range cases {
		t.Run(c.name(), func(t *testing.T) { c.run(newSiteUser(t, hosts)) })
	}
}

func (c remedyCase) run(u *siteUser) {
	u.t.Cleanup(func() {
		c.undo.run(u)
		u.emptiesHosts()
	})
	c.setUp.run(u)
	before := u.containers()
	c.fault.run(u)

	advice := c.advice(u)
	u.t.Logf("the remedy: %s", advice)
	c.wantWords(u.t, advice)
	wantNothingOpened := c.watchLAN(u)
	c.first.run(u)
	for _, command := range c.commands(u.t, advice) {
		u.pastes(command)
	}

	c.wantCured(u)
	c.wantContainersRun(u, before)
	wantNothingOpened.run(u)
	c.check.run(u)
}

// advice waits until weft reports the fault, and returns the remedy.
func (c remedyCase) advice(u *siteUser) (advice string) {
	waittest.For(u.t, "weft reports "+c.name(), func() (err error) {
		if c.cause != "" {
			advice, err = u.explains(c.question, c.cause)
		} else {
			advice, err = u.remedyOf(c.finding)
		}
		return err
	})
	return advice
}

func (c remedyCase) wantWords(t *testing.T, advice string) {
	t.Helper()
	rest := advice
	for _, words := range c.says {
		var found bool
		if _, rest, found = strings.Cut(rest, words); !found {
			t.Fatalf("the remedy does not say %q in this order: %s", c.says, advice)
		}
	}
}

// commands returns the commands of a remedy that the case types.
func (c remedyCase) commands(t *testing.T, advice string) (selected []string) {
	t.Helper()
	if len(c.types) == 0 {
		t.Fatal("the case types no command")
	}
	printed := remedy.Commands(advice)
	for _, beginning := range c.types {
		i := slices.IndexFunc(printed, func(command string) bool { return strings.HasPrefix(command, beginning) })
		if i < 0 {
			t.Fatalf("no command begins with %q: %q", beginning, printed)
		}
		selected = append(selected, strings.NewReplacer(c.fills...).Replace(printed[i]))
		printed = slices.Delete(printed, i, i+1)
	}
	return selected
}

func (c remedyCase) wantCured(u *siteUser) {
	if c.cause != "" {
		waittest.For(u.t, "the path works", func() error {
			_, err := u.explains(cmp.Or(c.asksThen, c.question), "reachable")
			return err
		})
	}
	waittest.For(u.t, "doctor is content", func() error { return u.doctorIsContent(c.finding, c.leaves) })
}

// wantContainersRun checks that the remedy has lost no container of the set-up, and that all containers run.
func (c remedyCase) wantContainersRun(u *siteUser, before map[string]string) {
	waittest.For(u.t, "the containers run", func() error { return u.containersRun(before, c.stopped) })
}
