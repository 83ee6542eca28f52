package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestNoteNamesComposeNetworkWithMistakenGroup(t *testing.T) {
	network := func(name, project, deny string) engine.Network {
		n := engine.Network{Name: name}
		n.Labels.ComposeProject, n.Options = project, map[string]string{"deny": deny}
		return n
	}
	notes := findMistakenGroups(Facts{Networks: []engine.Network{
		network("shop_iot", "shop", "* -> wan"), network("shop_back", "shop", "* -> internet"), network("typed", "", "* -> wan"),
	}})
	if len(notes) != 1 || !strings.Contains(notes[0], "shop_iot") || !strings.Contains(notes[0], "write internet") {
		t.Errorf("got %q", notes)
	}
}
