package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestNoteNamesNetworksWithMistakenGroup(t *testing.T) {
	network := func(name, project, deny string) engine.Network {
		n := engine.Network{Name: name}
		n.Labels.ComposeProject, n.Options = project, map[string]string{"deny": deny}
		return n
	}
	notes := findMistakenGroups(Facts{Networks: []engine.Network{
		network("shop_iot", "shop", "* -> wan"), network("shop_back", "shop", "* -> internet"), network("stack_iot", "", "* -> wan"),
	}})
	if len(notes) != 2 {
		t.Fatalf("got %q", notes)
	}
	if !strings.Contains(notes[0], "shop_iot") || !strings.Contains(notes[0], "write internet") || !strings.Contains(notes[1], "stack_iot") {
		t.Errorf("got %q", notes)
	}
}
