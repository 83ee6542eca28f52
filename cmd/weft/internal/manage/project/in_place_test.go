package project

import (
	"errors"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// editInPlace changes the files of a project without containers, with Compose and without an engine.
func editInPlace(t *testing.T, undo bool) error {
	t.Helper()
	o := Options{InPlace: !undo, Undo: undo, Driver: "weft", Env: func(string) string { return "" }}
	files, err := findFiles(o)
	if err != nil {
		t.Fatal(err)
	}
	p := Plan{options: o, files: files}
	p.compose.program.Name = netnstest.Program(t, "docker-compose")
	version, _, err := p.compose.with("version", "--short").outputs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	p.compose.v1 = strings.HasPrefix(string(version), "1.")
	p.config, err = p.compose.withFiles(files.base).config(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(p.readUserFiles(), p.planRevert(t.Context()), p.chooseNetworks(t.Context(), nil), p.planEdits(t.Context())); err != nil {
		return err
	}
	applyEdits(t, &p)
	return nil
}

func TestInPlaceEditsTheFilesThatDefineTheNetworks(t *testing.T) {
	files := texts{
		".env": "TAG=1\n",
		"compose.yaml": "services:\n  web: {image: 'web:${TAG}', volumes: ['./data:/data']}\n  db: {image: db, networks: [back]}\n" +
			"networks:\n  back:\n",
		"compose.override.yaml": "networks:\r\n  back: {driver: bridge, internal: true}",
	}
	enterProject(t, files)
	if err := editInPlace(t, false); err != nil {
		t.Fatal(err)
	}
	for name, want := range (texts{"compose.yaml": "default: # added", "compose.override.yaml": "driver: weft # changed"}) {
		if got, _ := readFile(name); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q:\n%s", name, want, got)
		}
	}
	project, _ := FindProject(engine.ComposeProject{Name: "shop", Dir: ".", Files: []string{"compose.yaml"}})
	if !project.MovedTo("weft") || project.MovedTo("other") {
		t.Error("weft uninstall would misjudge the project")
	}
	if err := editInPlace(t, true); err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		if got, _ := readFile(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestInPlaceGivesLinesToPasteForJSON(t *testing.T) {
	enterProject(t, texts{"compose.yaml": `{"services": {"web": {"image": "web"}}}`})
	err := editInPlace(t, false)
	layout, _ := errors.AsType[LayoutError](err)
	if !strings.Contains(strings.Join(layout.ByHand, "\n"), "driver: weft") {
		t.Errorf("got %v with %q", err, layout.ByHand)
	}
}

func TestUndoRefusesToLeaveOneOfTheTwoDrivers(t *testing.T) {
	const network = "networks:\n  default:\n    driver: weft # added by weft migrate\n    ipam: {driver: weft}\n"
	enterProject(t, texts{"compose.yaml": "services: {web: {image: web}}\n" + network})
	if err := editInPlace(t, true); err == nil || !strings.Contains(err.Error(), "without weft's comment") {
		t.Errorf("got %v", err)
	}
}
