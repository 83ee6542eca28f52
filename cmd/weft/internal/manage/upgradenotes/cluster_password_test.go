package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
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
		n := engine.Network{Name: "green",
			Options: map[string]string{"encrypted": c.encrypted}}
		f := Facts{Settings: c.settings, Networks: []engine.Network{n}}
		got := strings.Join(append(findClusterWithoutPassword(f), findSwarmEncryptionWithoutPassword(f)...), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%v, encrypted=%s: got %q, want %q", c.settings, c.encrypted, got, c.want)
		}
	}
}

func TestNotesNameKeysFromBeforePassword(t *testing.T) {
	for _, c := range []struct {
		secret, join string
		want         int
	}{
		{"x", "aa@192.0.2.1", 1},
		{"x", "@192.0.2.1", 0},
		{"", "aa@192.0.2.1", 0},
	} {
		n := engine.Network{Name: "green",
			Options: map[string]string{"weft.join": c.join}}
		f := Facts{Settings: settings.Values{"SCOPE": "global", "SECRET": c.secret}, Networks: []engine.Network{n}}
		if got := findKeysFromBeforePassword(f); len(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestNotesNameOverlaysOfHostThatKnowsNoPeer(t *testing.T) {
	n := engine.Network{ID: "n1", Name: "shop_blue"}
	n.Labels.ComposeProject = "shop"
	f := Facts{Settings: settings.Values{"PEERS": "host2"}, Networks: []engine.Network{n}}
	f.Status.Networks = []status.Network{{ID: "n1", Mode: record.ModeOverlay}}
	if got := findClusterWithoutPassword(f); len(got) != 2 || !strings.Contains(got[1], "shop_blue") {
		t.Errorf("without a peer: got %q", got)
	}
	f.Status.Cluster.Peers = []cluster.Peer{{Name: "host2"}}
	if got := findClusterWithoutPassword(f); len(got) != 1 {
		t.Errorf("with a peer: got %q", got)
	}
}
