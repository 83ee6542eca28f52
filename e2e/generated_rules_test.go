//go:build e2e

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/adminrules"
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

var (
	rulesCommit = flag.String("rules.commit", "", "ask the command weft of this commit about the generated rules")
	rulesSeed   = flag.Uint64("rules.seed", 1, "generate other rules")
	rulesCount  = flag.Int("rules.count", 0, "generate this many sets of rules")
	rulesOnly   = flag.String("rules.only", "", "try only the sets of rules whose names match this pattern")
)

// TestMigrateRefusesOrKeepsEveryPathUnderGeneratedRules applies administrators' rules to a host. Either weft migrate --yes
// refuses, or no path changes. The commands that its plan prints must end the differences.
//
// The probes use TCP, over IPv4 and IPv6. They go from the LAN, from behind the default route and from another bridge
// to published ports and to the containers' own addresses. From the containers, they go to those peers, to a sibling
// and to the gateway. isExempt in package adminrules has the differences that do not count. In every fifth set, the
// firewall also sees the packets between siblings, as with br_netfilter.
//
// A move takes seconds. So the host has a twin of Docker's network on weft, and the test compares the two. The test
// really moves the network if --yes would go on, and the twin differs, a rule names a container's address, or the plan
// gives the new bridge a name.
//
// A refusal counts as false if no probe differs. Many of these refusals are true for another port or client, after a
// boot, or for a bridge with another name than the twin's. The test fails if more than a tenth of the sets get a false
// refusal.
func TestMigrateRefusesOrKeepsEveryPathUnderGeneratedRules(t *testing.T) {
	t.Parallel()
	onlyWithCurrentDrivers(t)
	count := *rulesCount
	if count == 0 {
		count = harness.Many(t, 500, 28, "500 sets of rules")
	}
	weft := harness.Suite.Weft
	if *rulesCommit != "" {
		weft = releasetest.Build(t, *rulesCommit)
	}
	sets := adminrules.Generate(count, *rulesSeed)
	counts := &ruleCounts{}
	t.Cleanup(func() {
		harness.Note("generated rules: %+v", counts.figures)
		// The probes cover few addresses and ports, so some refusals for other ones count as false.
		if c := counts.figures; *rulesOnly == "" && c.FalseRefusals*10 > c.Sets {
			t.Errorf("%d of %d sets are refused although no path differs, want at most a tenth", c.FalseRefusals, c.Sets)
		}
	})
	const setsForEachHost = 63 // A host tries its sets one after the other, and must fit into a share of a landing.
	for host, own := range slices.Collect(slices.Chunk(sets, setsForEachHost)) {
		t.Run(fmt.Sprint("host", host+1), func(t *testing.T) {
			t.Parallel()
			trial := rulesTrial{adminrules.NewSite(t), weft, counts}
			if host == 0 {
				for _, set := range adminrules.Examples {
					trial.try(t, set, true)
				}
			}
			for i, set := range own {
				if i == len(own)/2 {
					trial.RenewNATTables(t)
				}
				trial.try(t, set, false)
			}
		})
	}
}

type rulesTrial struct {
	*adminrules.Site
	weft   string
	counts *ruleCounts
}

// ruleOutcome is what weft says and does under a set of rules, and what the probes find.
type ruleOutcome struct {
	plan    string // the output of weft migrate
	refused bool
	// replaced is set if weft has removed the network, and rolledBack if it has failed after that.
	replaced, rolledBack bool
	// paths compares Docker's network with its twin, or with itself once it is replaced.
	paths adminrules.Comparison
}

func (o ruleOutcome) String() string {
	return fmt.Sprintf("%s\nweft migrate says:\n%s", o.paths, o.plan)
}

// differenceLine matches a line of a plan that names a difference, with its command.
var differenceLine = regexp.MustCompile(`(?m)^(Opens|Closes|Unchecked|Changes): .*(\n    .*)?`)

// refusalLine matches a line of a plan for which --yes refuses.
var refusalLine = regexp.MustCompile(`(?m)^(Opens|Closes|Unchecked): `)

// namesBridge reports whether the plan gives the new bridge a name, which the twin does not have.
func (o ruleOutcome) namesBridge() bool { return strings.Contains(o.plan, "bridge.name=") }

func (o ruleOutcome) warnsOfOpening() bool {
	return strings.Contains(o.plan, "\nOpens: ") || strings.Contains(o.plan, "\nUnchecked: ")
}

// fault says what is wrong with an outcome, or returns "".
func (o ruleOutcome) fault() string {
	switch {
	case o.refused && o.paths.Opens() && !o.namesBridge() && !o.warnsOfOpening():
		return "a path opens, but the plan has no line Opens:"
	case o.refused:
		return ""
	case o.paths.Opens():
		return "a path opens, but --yes does not refuse"
	case o.paths.Closes():
		return "a path closes, but --yes does not refuse"
	case o.paths.Differs():
		return "a server sees another source address, but --yes does not refuse"
	}
	return ""
}

// try judges a set. It then types the commands that the plan prints, and judges it again after each.
func (tr rulesTrial) try(t *testing.T, set adminrules.Set, isExample bool) {
	t.Helper()
	if !regexp.MustCompile(*rulesOnly).MatchString(set.Name) {
		return
	}
	defer tr.Reset(t, set)
	tr.Apply(t, set)
	o, ok := tr.judge(t, set, nil)
	tr.counts.add(t, set, o)
	if isExample && !o.replaced && !o.paths.Differs() {
		t.Errorf("%s\nno path differs", set)
	}
	if ok && !o.replaced && o.paths.Differs() {
		tr.checkDoctor(t, set)
	}
	var typed []string
	for ok && !o.replaced {
		match := printedRuleCommand.FindStringSubmatch(o.plan)
		if match == nil {
			break
		}
		if slices.Contains(typed, match[1]) || len(typed) > 2*len(set.Commands) {
			t.Errorf("%s\nafter %q, the plan still says:\n%s", set, typed, o.plan)
			return
		}
		typed = append(typed, match[1])
		if _, err := tr.AsUser("sh", "-ec", match[1]); err != nil {
			t.Errorf("%s\nthe remedy fails: %v", set, err)
			return
		}
		o, ok = tr.judge(t, set, typed)
	}
	if ok && isExample && len(typed) > 0 && o.warnsOfOpening() {
		t.Errorf("%s\nafter %q, the plan still says:\n%s", set, typed, o.plan)
	}
}

// judge returns the outcome under the present rules, and whether it is right. A real move takes seconds, so the twin
// stands in for it, unless the two could differ or the twin shows a fault.
func (tr rulesTrial) judge(t *testing.T, set adminrules.Set, typed []string) (o ruleOutcome, ok bool) {
	t.Helper()
	o = tr.predict(t)
	unlikeTwin := set.NamesContainer() || o.namesBridge()
	if !o.refused && (unlikeTwin || o.fault() != "") {
		o = tr.move(t, o)
	}
	if fault := o.fault(); fault != "" {
		t.Errorf("%s\nremedies typed: %q\n%s:\n%s", set, typed, fault, o)
		return o, false
	}
	return o, true
}

// predict reads the plan, and probes the twins meanwhile. It repeats probes that show a fault, with more patience.
func (tr rulesTrial) predict(t *testing.T) (o ruleOutcome) {
	t.Helper()
	var planning sync.WaitGroup
	planning.Go(func() {
		var err error
		o.plan, err = tr.migrate("--dry-run")
		o.refused = err != nil || refusalLine.MatchString(o.plan)
	})
	o.paths = tr.ProbeTwins(t, adminrules.Timeouts[0])
	planning.Wait()
	if strings.Contains(o.plan, "not read") {
		t.Fatalf("weft migrate says:\n%s", o.plan)
	}
	for _, timeout := range adminrules.Timeouts[1:] {
		if !o.namesBridge() && o.fault() != "" {
			o.paths.Add(tr.ProbeTwins(t, timeout))
		}
	}
	return o
}

// move runs weft migrate --yes, and compares the paths of the network before and after it.
func (tr rulesTrial) move(t *testing.T, predicted ruleOutcome) (o ruleOutcome) {
	t.Helper()
	tr.ForgetNeighbors(t)
	// Nothing can repeat the probes before the move, so they are patient.
	o.paths = adminrules.Comparison{Docker: tr.Probe(t, adminrules.Timeouts[1]), Weft: adminrules.Replies{}}
	var err error
	o.plan, err = tr.migrate("--yes", "--wait", (5 * time.Second * harness.Suite.Slow).String())
	o.replaced = tr.FollowMove(t)
	if !o.replaced {
		o.refused, o.paths = err != nil, predicted.paths
		return o
	}
	o.rolledBack = err != nil
	for _, timeout := range adminrules.Timeouts {
		o.paths.Weft.Add(tr.Probe(t, timeout))
		if o.fault() == "" {
			break
		}
	}
	return o
}

// migrate returns what weft migrate prints for Docker's network, with its error.
func (tr rulesTrial) migrate(flags ...string) (string, error) {
	out, err := tr.AsUser(append([]string{tr.weft, "migrate", "--network", adminrules.DockersNetwork}, flags...)...)
	if err != nil {
		out += err.Error()
	}
	return out, err
}

// checkDoctor checks the findings about the twin, which stands for a network that has moved in spite of the rules.
func (tr rulesTrial) checkDoctor(t *testing.T, set adminrules.Set) {
	t.Helper()
	if set.NamesBridge() || set.ChangesDockersRules() || set.ChangesRouting() { // It cannot know how Docker's network was.
		return
	}
	findings := ruleFindings(t, tr.Engine, tr.weft)
	subjects := map[string]bool{}
	for _, f := range findings {
		if f.Severity == "error" || subjects[f.Subject] {
			t.Errorf("%s\ndoctor reports a rule twice, or as an error: %+v", set, findings)
		}
		subjects[f.Subject] = true
	}
	if len(findings) > 0 {
		return
	}
	paths := adminrules.NewComparison()
	for _, timeout := range adminrules.Timeouts {
		paths.Add(tr.ProbeTwins(t, timeout))
		if !paths.Opens() {
			return
		}
	}
	t.Errorf("%s\nweft is more open, but doctor is silent:\n%s", set, paths)
}

type ruleCounts struct {
	mu      sync.Mutex
	figures struct {
		Sets, Refused int
		FalseRefusals int // the refused sets under which no probe differs
		Moved         int // the sets under which the network was really moved
		RolledBack    int
	}
}

func (counts *ruleCounts) add(t *testing.T, set adminrules.Set, o ruleOutcome) {
	t.Helper()
	counts.mu.Lock()
	defer counts.mu.Unlock()
	c := &counts.figures
	c.Sets++
	switch {
	case o.refused && !o.paths.Differs():
		c.Refused++
		c.FalseRefusals++
		t.Logf("false refusal for %s\n%s", set, strings.Join(differenceLine.FindAllString(o.plan, -1), "\n"))
	case o.refused:
		c.Refused++
	case o.rolledBack:
		c.RolledBack++
		t.Logf("rollback for %s\n%s", set, o.plan)
	case o.replaced:
		c.Moved++
	}
}

type ruleFinding struct{ Code, Severity, Subject, Do string }

// ruleFindings returns the findings of weft doctor about the host's rules.
func ruleFindings(t *testing.T, e *harness.Engine, weft string) []ruleFinding {
	t.Helper()
	out, exit := e.AsUser(weft, "doctor", "--json") // The exit code is 1 if any finding is an error.
	document := struct{ Findings []ruleFinding }{}
	if err := json.Unmarshal([]byte(out), &document); err != nil {
		t.Fatalf("%v, %v:\n%s", exit, err, out)
	}
	return slices.DeleteFunc(document.Findings, func(f ruleFinding) bool { return !strings.HasPrefix(f.Code, "rule-") })
}
