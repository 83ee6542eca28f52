package doctor

import (
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/engine"
)

func TestClusterWithoutPasswordIsAnError(t *testing.T) {
	type values = map[string]string
	for _, c := range []struct {
		settings, options values
		want              health.Code
	}{
		{values{"PEERS": "host2"}, nil, health.PasswordMissing},
		{values{"PEERS": "host2", "SECRET": "***"}, nil, ""},
		{values{}, nil, ""},
		{values{"SCOPE": "global"}, values{"weft.join": "aa@192.0.2.1", "encrypted": "ipsec"}, health.KeyExposed},
		{values{"SCOPE": "global", "SECRET": "***"}, values{"weft.join": "aa@192.0.2.1", "encrypted": "ipsec"}, ""},
		{values{"SCOPE": "global", "PEERS": "host2"}, values{"weft.join": "aa@192.0.2.1", "encrypted": "false"}, ""},
		{values{"SCOPE": "global"}, values{"encrypted": "true"}, ""}, // a network of Docker's own driver
	} {
		n := engine.Network{Name: "green",
			Options: c.options}
		f := Facts{Plugins: []Plugin{{Host: hoststatus.Empty(), Settings: c.settings}}, Engine: &engine.Engine{Networks: []engine.Network{n}}}
		var got health.Code
		for _, finding := range f.run(checkPassword) {
			got += finding.Code
		}
		if got != c.want {
			t.Errorf("%v with %v: got %q, want %q", c.settings, c.options, got, c.want)
		}
	}
}

func TestKeyFromBeforePasswordIsAnError(t *testing.T) {
	for join, want := range map[string]int{"aa@192.0.2.1": 1, "@192.0.2.1": 0} {
		n := engine.Network{Name: "green",
			Options: map[string]string{"weft.join": join}}
		p := Plugin{Host: hoststatus.Empty(), Settings: map[string]string{"SCOPE": "global", "SECRET": "***"}}
		p.Cluster.SpareKeys = 1
		f := Facts{Plugins: []Plugin{p}, Engine: &engine.Engine{Networks: []engine.Network{n}}}
		if got := f.run(checkPassword); len(got) != want {
			t.Errorf("weft.join=%s: got %v, want %d findings", join, got, want)
		}
	}
}
