package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

const onWeft = "networks:\n  default:\n    driver: weft\n"

// movedPlan is livePlan for a network that is on weft.
func movedPlan(t *testing.T, project string, options texts) *Plan {
	t.Helper()
	p := livePlan(t, project, options)
	n := p.networks["shop_default"]
	n.Driver = "weft"
	p.networks["shop_default"] = n
	return p
}

// rollBack runs the steps, and then one that fails.
func rollBack(t *testing.T, list ...steps.Step) error {
	t.Helper()
	fail := steps.Check(func(context.Context) error { return errors.New("failed") })
	return steps.Runner{Out: io.Discard}.Run(t.Context(), append(list, fail)...)
}

func TestRollbackKeepsAnOverrideThatWasInUse(t *testing.T) {
	for driver, want := range (texts{"weft": "[a b]", "bridge": "[a]"}) {
		p := livePlan(t, plainProject+onWeft, nil)
		p.files = projectFiles{base: []string{"a"}, override: "b", text: withHeader(onWeft)}
		p.moving = []string{"shop_default"}
		p.resumed = &journal{Baseline: compare.Baseline{Networks: compare.Networks{"shop_default": {ID: "1", Driver: driver}}}}
		if got := fmt.Sprint(p.filesBefore()); got != want {
			t.Errorf("%s: got %s, want %s", driver, got, want)
		}
	}
}

func TestRollbackKeepsTheMarksOfEarlierMoves(t *testing.T) {
	const marked = "    driver: weft # added by weft migrate\n"
	f := userFile{text: "networks:\n  default:\n" + marked + "  back:\n" + marked}
	for driver, want := range map[string]bool{"weft": true, "bridge": false} {
		p := livePlan(t, "services: {web: {networks: {default: null, back: null}}}\n"+f.text, nil)
		p.networks["shop_back"] = compare.Network{ID: "1", Driver: driver}
		p.userFiles = []userFile{f}
		p.moving = []string{"shop_default"}
		p.containers = []engine.Container{{}}
		p.noteIrreversible()
		if unchanged, warned := p.rollbackText(f) == f.text, len(p.notes) > 0; unchanged != want || warned != want {
			t.Errorf("beside a network on %s: unchanged %t, warned %t", driver, unchanged, warned)
		}
	}
}

func TestRollbackStartsOnlyWhatIsClosed(t *testing.T) {
	for _, c := range []struct{ driver, subnet, rule, want string }{
		{"bridge", "172.18.0.0/16", "-d 172.18.0.0/16", ""},
		{"bridge", "172.19.0.0/16", "-d 172.18.0.0/16", "write the subnet"},
		{"bridge", "172.18.0.0/16", "-o br-0123456789ab", "make it cover br-+"},
		{"weft", "172.18.0.0/16", "", "still on weft"},
	} {
		p := livePlan(t, plainProject, nil)
		p.baseline.Networks = p.networks
		p.moving = []string{"shop_default"}
		p.rules.List = iptablesRules("-A DOCKER-USER " + c.rule + " -j DROP")
		now := compare.Network{ID: "1", Driver: c.driver}
		now.IPAM.Config = []compare.Pool{{Subnet: c.subnet}}
		check := func(context.Context) error { return p.checkClosed(compare.Networks{"shop_default": now}) }
		started := false
		start := func(context.Context) error {
			started = true
			return nil
		}
		err := rollBack(t, onFailure(guarded(check, []steps.Step{{Do: start}})...))
		if started != (c.want == "") || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: started: %t, error: %v", c, started, err)
		}
	}
}

func TestRepairNamesRulesForTheOldBridge(t *testing.T) {
	p := movedPlan(t, plainProject+onWeft, nil)
	p.moving = []string{"shop_default"}
	p.rules.List = iptablesRules("-A DOCKER-USER -o wfb0123456789ab -j DROP")
	wantPlanned(t, p, "Opens: the containers of shop_default", "stops matching")
}

func TestNewPlanIsComparedDespiteJournal(t *testing.T) {
	p := livePlan(t, plainProject, texts{plugin.OptionMasquerade: "false"})
	p.resumed = &journal{Baseline: compare.Baseline{Networks: p.networks}}
	p.options.Egress = "engine"
	wantPlanned(t, p, "Opens: shop_default loses")
}

func TestUndoNamesLostLimitsOfEgress(t *testing.T) {
	for want, options := range map[string]texts{
		"Opens: shop_default loses egress=none":            {"egress": "none"},
		"Opens: shop_default loses the egress_policy=none": {"allow": "web -> 192.0.2.1 tcp 443"},
		"!Opens": {"allow": "web -> db tcp 5432"},
	} {
		p := movedPlan(t, plainProject, options)
		p.options = Options{Undo: true}
		wantPlanned(t, p, want)
	}
}

// undoPlan returns the plan of --undo -f for a project without networks and containers.
func undoPlan(t *testing.T, file string) *Plan {
	t.Helper()
	o := Options{Undo: true, Files: []string{file}, Env: noEnv}
	files, err := findFiles(o)
	if err != nil {
		t.Fatal(err)
	}
	p := &Plan{options: o, files: files}
	if err := p.checkEdits(); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestUndoRemovesAndRestoresTheListOfAParentDirectory(t *testing.T) {
	const own = "COMPOSE_FILE=deploy/a.yml\n"
	files := texts{"deploy/a.yml": "", "deploy/a.weft.yml": withHeader(onWeft), ".env": own + listLines("'deploy/a.yml:deploy/a.weft.yml'")}
	enterProject(t, files)
	t.Chdir("deploy")
	removed := steps.Check(func(context.Context) error {
		if got, _ := readFile("../.env"); got != own {
			t.Errorf(".env is %q", got)
		}
		return nil
	})
	err := rollBack(t, append(undoPlan(t, "a.yml").undoSteps(), removed)...)
	for name, want := range files {
		if got, _ := readFile("../" + name); got != want {
			t.Errorf("after %v, %s is %q", err, name, got)
		}
	}
}

func TestKilledUndoOfEditedOverrideCanBeRepeated(t *testing.T) {
	const own = "services: {db: {labels: [own]}}\n"
	enterProject(t, texts{"a.yml": "", "a.weft.yml": withHeader(onWeft) + own})
	runner := steps.Runner{Out: io.Discard}
	if err := runner.Run(t.Context(), undoPlan(t, "a.yml").withEdits(nil)...); err != nil {
		t.Fatal(err)
	}
	_, err := undoPlan(t, "a.yml").Run(t.Context(), runner)
	if got, _ := readFile("a.weft.yml"); err != nil || got != own {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestJournalIsPrivateAndKnowsCompletedJobs(t *testing.T) {
	for state, want := range map[string]bool{"Status: exited": true, "Status: exited, ExitCode: 1": false} {
		enterProject(t, nil)
		p := Plan{files: projectFiles{base: []string{"a.yml"}}, containers: []engine.Container{mustContainer(t, "State: {"+state+"}")}}
		if err := errors.Join(p.writeJournal(nil), p.readJournal()); err != nil {
			t.Fatal(err)
		}
		if got := p.hadCompleted(mustContainer(t, "State: {Status: created}")); got != want {
			t.Errorf("%s: completed: %t", state, got)
		}
		if info, err := os.Stat(p.journalPath()); err != nil || info.Mode() != 0o600 {
			t.Errorf("got %v, %v", info, err)
		}
	}
}
