package project

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/internal/plugin"
)

const weftNetwork = "networks: {default: {driver: weft}}\n"

// planOnWeft returns the plan of a project whose default network exists on weft.
func planOnWeft(t *testing.T, project string, options texts) *Plan {
	t.Helper()
	p := livePlan(t, project, options)
	n := p.networks["shop_default"]
	n.Driver = "weft"
	p.networks["shop_default"] = n
	return p
}

func wantLastLine(t *testing.T, lines []string, want string) {
	t.Helper()
	if len(lines) == 0 || !strings.Contains(lines[len(lines)-1], want) {
		t.Errorf("want %q in the last line of %q", want, lines)
	}
}

func TestInPlaceWarnsOfLinesInALaterFile(t *testing.T) {
	p := Plan{mover: new(move.Plan), userFiles: []userFile{{path: "a.yaml", planned: weftNetwork}, {path: "b.yaml"}}}
	p.files.base = []string{"a.yaml", "b.yaml"}
	if got := p.laterFilesWarning(); got != nil {
		t.Errorf("got %q for the first file", got)
	}
	p.userFiles[1].planned = weftNetwork
	wantLastLine(t, p.Describe(), "all files: -f a.yaml -f b.yaml")
}

func TestUndoWarnsOnlyOfWeftsOptions(t *testing.T) {
	for option, want := range map[string]int{plugin.OptionMTU + ": 1400": 0, "policy: closed": 1} {
		p := Plan{userOverride: &userFile{text: weftNetwork, planned: "networks: {default: {driver_opts: {" + option + "}}}"}}
		if err := p.checkOverrideNetworks(); err != nil || len(p.notes) != want {
			t.Errorf("%s: got %q, %v", option, p.notes, err)
		}
	}
}

func TestMovedProjectIsWarnedOfMissedDefaults(t *testing.T) {
	p := planOnWeft(t, plainProject+weftNetwork, nil)
	p.options.Engine.NetworkOptions = map[string]map[string]string{"bridge": {plugin.OptionHostBinding: "127.0.0.1"}}
	if got := p.Describe(); len(got) > 0 {
		t.Errorf("got %q for the user's own lines", got)
	}
	p.files.text = withHeader(weftNetwork)
	wantLastLine(t, p.Describe(), "weft migrate --undo && weft migrate")

	p.files.text = ""
	p.options.InPlace = true
	const marked = "networks:\n  default:\n    driver: weft # added by weft migrate\n"
	p.userFiles = []userFile{{text: marked, planned: marked}}
	wantLastLine(t, p.Describe(), "weft migrate --undo && weft migrate --in-place")

	p.config.Networks["default"] = network{Driver: "weft", Options: texts{plugin.OptionHostBinding: "0.0.0.0"}}
	if got := p.Describe(); len(got) > 0 {
		t.Errorf("got %q for a chosen address", got)
	}
}

func TestRepairIsNotCalledAMove(t *testing.T) {
	p := planOnWeft(t, plainProject+weftNetwork, nil)
	p.moving = []string{"shop_default"}
	wantLastLine(t, p.Describe(), "Networks of shop to recreate: shop_default")
}

func TestOpeningsComeLast(t *testing.T) {
	p := livePlan(t, plainProject, nil)
	p.options.Engine.IPTables.Off = true
	wantPlanned(t, p, "Present subnets")
	wantLastLine(t, p.Describe(), "Opens: ")
}

func TestUndoDoesNotStateUnknownDefaults(t *testing.T) {
	p := planOnWeft(t, plainProject, texts{plugin.OptionHostBinding: "127.0.0.1", plugin.OptionMTU: "1400"})
	p.options.Undo = true
	p.options.EngineErr = fs.ErrPermission
	wantPlanned(t, p, "may lose host_binding_ipv4=127.0.0.1", "may lose mtu=1400", "!instead of")
}

func TestDeniedPermissionAdvisesSudo(t *testing.T) {
	err := Options{Undo: true}.adviseSudo(fs.ErrPermission)
	wantLastLine(t, []string{err.Error()}, "type: sudo weft migrate --undo")
}

func TestUndoAdvisesToStartAProjectThatIsDown(t *testing.T) {
	p := Plan{options: Options{Undo: true}}
	wantLastLine(t, p.conclusion(), "Next: docker compose up -d")
}
