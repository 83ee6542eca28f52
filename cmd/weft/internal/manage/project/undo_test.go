package project

import (
	"errors"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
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

func TestRepairNamesRulesForTheOldBridge(t *testing.T) {
	p := movedPlan(t, plainProject+onWeft, nil)
	p.moving = []string{"shop_default"}
	p.rules.List = iptablesRules("-A DOCKER-USER -o wfb0123456789ab -j DROP")
	wantPlanned(t, p, "Opens: the containers of shop_default", "stops matching")
}

func TestNewPlanIsComparedDespiteJournal(t *testing.T) {
	p := livePlan(t, plainProject, texts{plugin.OptionMasquerade: "false"})
	p.earlier = &earlierJournal{Baseline: compare.Baseline{Networks: p.networks}}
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
	edits := applyEdits(t, undoPlan(t, "a.yml"))
	if got, _ := readFile("../.env"); got != own || exists("a.weft.yml") {
		t.Errorf(".env is %q, or the override stays", got)
	}
	var err error
	for _, edit := range edits {
		err = errors.Join(err, edit.UndoStep().Do(t.Context()))
	}
	for name, want := range files {
		if got, _ := readFile("../" + name); got != want {
			t.Errorf("after %v, %s is %q", err, name, got)
		}
	}
}

// applyEdits changes the files of a plan as the mover does.
func applyEdits(t *testing.T, p *Plan) []composefile.Edit {
	t.Helper()
	edits, err := p.fileEdits()
	for _, edit := range edits {
		err = errors.Join(err, edit.Step().Do(t.Context()))
	}
	if err != nil {
		t.Fatal(err)
	}
	return edits
}

// editDotEnv adds weft's line with a list to .env, or removes the line if the list is "".
func editDotEnv(t *testing.T, list string) error {
	t.Helper()
	p := Plan{files: projectFiles{dotEnv: ".env", list: list}, newText: withHeader("")}
	edit, err := p.dotEnvEdit()
	return errors.Join(err, edit.Step().Do(t.Context()))
}
