package enginedefaults

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

func TestPortSettingsFollowDocker(t *testing.T) {
	off := engine.Switch{Off: true}
	binding := func(addr string) map[string]map[string]string {
		return map[string]map[string]string{"bridge": {plugin.OptionHostBinding: addr}}
	}
	for name, c := range map[string]struct {
		config         engine.Config
		forSwarm       bool
		want, unusable string
	}{
		"defaults":       {},
		"both":           {config: engine.Config{IPTables: off, NetworkOptions: binding("127.0.0.1")}, want: "HOST_FIREWALL=true HOST_BINDING=127.0.0.1"},
		"swarm":          {config: engine.Config{IPTables: off, NetworkOptions: binding("127.0.0.1")}, forSwarm: true, want: "HOST_FIREWALL=true"},
		"rootless":       {config: engine.Config{IPTables: off, Rootless: true}},
		"only ip6tables": {config: engine.Config{IP6Tables: off}},
		"all addresses":  {config: engine.Config{NetworkOptions: binding("0.0.0.0")}},
		"IPv6 binding":   {config: engine.Config{NetworkOptions: binding("::1")}, unusable: "::1"},
	} {
		list, unusable := PortSettings(c.config, c.forSwarm)
		var got []string
		for _, s := range list {
			got = append(got, s.Key+"="+s.Value)
		}
		if strings.Join(got, " ") != c.want || unusable != c.unusable {
			t.Errorf("%s: got %q and %q, want %q and %q", name, got, unusable, c.want, c.unusable)
		}
	}
}
