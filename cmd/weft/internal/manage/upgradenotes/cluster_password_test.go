package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/internal/engine"
)

func TestNotesNameWhatNeedsAPassword(t *testing.T) {
	for _, c := range []struct {
		settings        settings.Values
		encrypted, want string
	}{
		{settings.Values{"PEERS": "host2"}, "", "PEERS without SECRET"},
		{settings.Values{"PEERS": "host2", "SECRET": "x"}, "ipsec", ""},
		{settings.Values{}, "", ""},
		{settings.Values{"SCOPE": "global", "PEERS": "host2"}, "", ""},
		{settings.Values{"SCOPE": "global"}, "false", ""},
		{settings.Values{"SCOPE": "global"}, "ipsec", "network green is encrypted"},
		{settings.Values{"SCOPE": "global", "SECRET": "x"}, "ipsec", ""},
		{settings.Values{"SCOPE": "global", "ENCRYPT": "true"}, "", "new networks are refused"},
	} {
		n := engine.Network{Name: "green"}
		n.Options = map[string]string{"encrypted": c.encrypted}
		f := Facts{Settings: c.settings, Networks: []engine.Network{n}}
		got := strings.Join(append(findClusterWithoutPassword(f), findSwarmEncryptionWithoutPassword(f)...), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%v, encrypted=%s: got %q, want %q", c.settings, c.encrypted, got, c.want)
		}
	}
}
