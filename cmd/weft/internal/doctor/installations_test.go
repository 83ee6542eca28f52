package doctor

import (
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

func TestEachFindingIsAdvisedForItsOwnPlugin(t *testing.T) {
	plugin := func(version string, in remedy.Installation) Plugin {
		return Plugin{Version: version, Installation: in}
	}
	f := Facts{Version: "1.2.0", Plugins: []Plugin{
		plugin("1.2.0", remedy.Installation{Plugin: "current"}),
		plugin("1.1.0", remedy.Installation{Plugin: "lab"}),
		plugin("1.1.0", remedy.Installation{Service: true}),
	}}
	var got []string
	for _, finding := range f.run(checkVersions) {
		got = append(got, finding.Do)
	}
	want := []string{
		"run `weft-plugin/weft install --plugin lab` from the newer bundle: docs/upgrade.md",
		"install the newer package (then systemctl restart weft): docs/upgrade.md",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStoppedServiceIsStartedInsteadOfInstalled(t *testing.T) {
	f := Facts{Engine: &engine.Engine{}, Drivers: map[string]string{}, Plugins: []Plugin{{Error: "no plugin found"}}, hasServiceRecords: true}
	wantAdvice(t, f.run(checkPlugins), "systemctl start weft")
}
