package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/engine"
)

func TestNoteNamesContainersThatLoseDNS(t *testing.T) {
	networks := []engine.Network{{ID: "n1", Name: "back"}, {ID: "n2", Name: "front"}}
	back, front := engine.Endpoint{ID: "e1", Network: "n1", NetworkName: "back"}, engine.Endpoint{ID: "e2", Network: "n2", NetworkName: "front"}
	notes := findNetworksLosingDNS(Facts{
		Networks: networks,
		Policies: []matrix.Network{{ID: "n1", Policy: "egress_policy=none"}, {ID: "n2", Policy: "egress_policy=lan"}},
		Engine: &engine.Engine{Networks: networks, Containers: []engine.Container{
			{Name: "db", Endpoints: []engine.Endpoint{back}},
			{Name: "proxy", Endpoints: []engine.Endpoint{front}},
			{Name: "stopped", Endpoints: []engine.Endpoint{{NetworkName: "back"}, {NetworkName: "front"}}},
			{Name: "web", Endpoints: []engine.Endpoint{back, front}},
		}},
	})
	if len(notes) != 1 || !strings.Contains(notes[0], "published ports of stopped, web, and") || !strings.HasSuffix(notes[0], "docker restart db web") {
		t.Errorf("got %q", notes)
	}
}
