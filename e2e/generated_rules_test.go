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

// TestWeftNamesEveryRuleThatWorksDifferently applies administrators' rules to a host with a network of Docker's and one of
// weft's. Wherever a path differs, the plan of weft migrate must say so, and the commands that it prints must end that.
func TestWeftNamesEveryRuleThatWorksDifferently(t *testing.T) {
	t.Parallel()
	onlyWithCurrentDrivers(t)
	count := *rulesCount
	if count == 0 {
		count = harness.Many(t, 2000-len(adminrules.Examples), 65, "2,000 sets of rules")
	}
	weft := harness.Suite.Weft
	if *rulesCommit != "" {
		weft = releasetest.Build(t, *rulesCommit)
	}
	sets := adminrules.Generate(count, *rulesSeed)
	counts := &ruleCounts{}
	t.Cleanup(func() {
		harness.Note("generated rules: %+v", counts.figures)
		// The probes cover few addresses and ports, so some alarms about other ones count as false.
		if c := counts.figures; *rulesOnly == "" && c.FalseAlarms*10 > c.Sets {
			t.Errorf("%d of %d sets raise a false alarm, want at most a tenth", c.FalseAlarms, c.Sets)
		}
	})
	const setsForEachHost = 500
	for host, share := range slices.Collect(slices.Chunk(sets, setsForEachHost)) {
		t.Run(fmt.Sprint("host", host+1), func(t *testing.T) {
			t.Parallel()
			trial := rulesTrial{adminrules.NewSite(t), weft, counts}
			if host == 0 {
				for _, set := range adminrules.Examples {
					trial.try(t, set, true)
				}
			}
			for i, set := range share {
				if i == len(share)/2 {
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

type ruleCounts struct {
	mu      sync.Mutex
	figures struct {
		Sets, Differ, MoreOpen int
		// FalseAlarms counts the sets with a line in the plan although no path differs, and FalseOpens those with a line
		// Opens: although weft is no more open. A rule for a bridge's name has a line whatever it matches, and counts apart.
		FalseAlarms, FalseOpens, AlarmsForBridgeNames int
		WithRemedy                                    int
	}
}

// ruleReport is what weft says about the rules of a host.
type ruleReport struct {
	plan     []string // the lines with Opens: or Changes:
	findings []ruleFinding
}

type ruleFinding struct{ Code, Severity, Subject, Do string }

func (r ruleReport) opens() bool {
	return slices.ContainsFunc(r.plan, func(line string) bool { return strings.HasPrefix(line, "Opens: ") })
}

// commands returns those that the plan prints.
func (r ruleReport) commands() (list []string) {
	for _, line := range r.plan {
		if _, command, found := strings.Cut(line, "type as root:\n"); found {
			list = append(list, command)
		}
	}
	return list
}

func (tr rulesTrial) try(t *testing.T, set adminrules.Set, isExample bool) {
	t.Helper()
	if !regexp.MustCompile(*rulesOnly).MatchString(set.Name) {
		return
	}
	tr.Apply(t, set)
	defer tr.Reset(t, set)
	report, results, ok := tr.check(t, set, nil)
	if isExample && len(results.Differences()) == 0 {
		t.Errorf("%s\nno path differs", set)
	}
	tr.counts.add(t, set, report, results)
	var typed []string
	for ok && len(report.commands()) > 0 {
		command := report.commands()[0]
		if slices.Contains(typed, command) || len(typed) == 2*len(set.Commands) {
			t.Errorf("%s\nafter %q, the plan still says:\n%s", set, typed, strings.Join(report.plan, "\n"))
			return
		}
		typed = append(typed, command)
		if out, err := tr.AsUser("sh", "-ec", command); err != nil {
			t.Errorf("%s\nthe remedy fails: %v\n%s", set, err, out)
			return
		}
		report, _, ok = tr.check(t, set, typed)
	}
	if ok && len(typed) > 0 && len(report.plan) > 0 && isExample {
		t.Errorf("%s\nafter %q, the plan still says:\n%s", set, typed, strings.Join(report.plan, "\n"))
	}
}

// check compares what weft says with the probes. It repeats these with more patience before it fails the test.
func (tr rulesTrial) check(t *testing.T, set adminrules.Set, typed []string) (report ruleReport, results adminrules.Results, ok bool) {
	t.Helper()
	report.plan = tr.plan(t)
	results = adminrules.Results{}
	fault := ""
	for _, timeout := range adminrules.Timeouts {
		results.Add(tr.Probe(t, timeout))
		if strings.Contains(strings.Join(typed, ""), " saddr;") { // This remedy says that it lets such connections pass.
			results.IgnoreRepliesWithoutNAT()
		}
		if report.findings == nil && (len(results.Differences()) > 0 || len(report.plan) > 0) {
			report.findings = ruleFindings(t, tr.Engine, tr.weft)
		}
		if fault = report.fault(set, results); fault == "" {
			return report, results, true
		}
	}
	t.Errorf("%s\nremedies typed: %q\n%s:\n%s\nplan: %s\ndoctor: %+v",
		set, typed, fault, strings.Join(results.Differences(), "\n"), strings.Join(report.plan, "\n"), report.findings)
	return report, results, false
}

// fault says what is wrong with a report, or returns "".
func (r ruleReport) fault(set adminrules.Set, results adminrules.Results) string {
	subjects := map[string]bool{}
	for _, f := range r.findings {
		if f.Severity == "error" || subjects[f.Subject] {
			return "doctor reports a rule twice, or as an error"
		}
		subjects[f.Subject] = true
	}
	switch {
	case results.WeftIsMoreOpen() && !r.opens():
		return "weft is more open, but the plan has no line Opens:"
	case len(results.Differences()) > 0 && len(r.plan) == 0:
		return "paths differ, but the plan is silent"
	case results.WeftIsMoreOpen() && len(r.findings) == 0 && !set.NamesBridge():
		return "weft is more open, but doctor is silent"
	}
	return ""
}

func (counts *ruleCounts) add(t *testing.T, set adminrules.Set, report ruleReport, results adminrules.Results) {
	t.Helper()
	counts.mu.Lock()
	defer counts.mu.Unlock()
	c := &counts.figures
	differs := len(results.Differences()) > 0
	c.Sets++
	if len(report.commands()) > 0 {
		c.WithRemedy++
	}
	if differs {
		c.Differ++
	}
	if results.WeftIsMoreOpen() {
		c.MoreOpen++
	}
	falseAlarm, falseOpens := len(report.plan) > 0 && !differs, report.opens() && !results.WeftIsMoreOpen()
	if !falseAlarm && !falseOpens {
		return
	}
	if set.NamesBridge() {
		c.AlarmsForBridgeNames++
		return
	}
	if falseAlarm {
		c.FalseAlarms++
	}
	if falseOpens {
		c.FalseOpens++
	}
	t.Logf("false alarm for %s\n%s\n%s", set, strings.Join(results.Differences(), "\n"), strings.Join(report.plan, "\n"))
}

// differenceLine matches a line of a plan that names a difference, with its command.
var differenceLine = regexp.MustCompile(`(?m)^(Opens|Changes): .*(\n    .*)?`)

// plan returns the differences that weft migrate names for Docker's network.
func (tr rulesTrial) plan(t *testing.T) []string {
	t.Helper()
	out, err := tr.AsUser(tr.weft, "migrate", "--network", adminrules.DockersNetwork, "--dry-run")
	if err != nil || strings.Contains(out, "not read") {
		t.Fatalf("got %v:\n%s", err, out)
	}
	return differenceLine.FindAllString(out, -1)
}

// ruleFindings returns the findings of weft doctor about the host's rules. The result is not nil.
func ruleFindings(t *testing.T, e *harness.Engine, weft string) []ruleFinding {
	t.Helper()
	out, exit := e.AsUser(weft, "doctor", "--json") // The exit code is 1 if any finding is an error.
	document := struct{ Findings []ruleFinding }{}
	if err := json.Unmarshal([]byte(out), &document); err != nil {
		t.Fatalf("%v, %v:\n%s", exit, err, out)
	}
	return slices.DeleteFunc(document.Findings, func(f ruleFinding) bool { return !strings.HasPrefix(f.Code, "rule-") })
}
