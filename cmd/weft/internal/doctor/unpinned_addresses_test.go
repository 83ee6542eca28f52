package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestUnpinnedAddressesHaveOneCommandAndKeepExitCode(t *testing.T) {
	lan := engine.Network{ID: "n1", Driver: "weft:latest", Scope: "local"}
	lan.IPAM.Driver = lan.Driver
	f := Facts{Unpinned: []string{"db", "web"}, Plugins: make([]Plugin, 2), Engine: &engine.Engine{
		Networks:   []engine.Network{lan},
		Containers: []engine.Container{{Name: "db", Endpoints: []engine.Endpoint{{Network: lan.ID}}}},
	}}
	f.Plugins[1].Networks = []status.Network{{ID: lan.ID, Options: map[string]string{"parent": "eth0"}}}
	f.Plugins[1].Installation.Instance = "second"
	d := Document{Findings: f.run(checkUnpinnedAddresses)}
	if len(d.Findings) != 1 || d.Findings[0].Do != "weft address pin db web --instance second" || d.Bad() {
		t.Errorf("got %+v, want one warning with the command", d.Findings)
	}
	f.Engine.Containers[0].Project.Name = "shop"
	if got := checkUnpinnedAddresses(f); len(got) != 1 || !strings.HasPrefix(got[0].Do, recreateLead) {
		t.Errorf("got %+v, want a warning that Compose recreates the container", got)
	}
}
