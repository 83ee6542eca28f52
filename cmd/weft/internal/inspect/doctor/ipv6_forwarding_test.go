package doctor

import (
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
)

func TestIPv6ForwardingWithoutWeftsTableIsALeftover(t *testing.T) {
	f := Facts{Host: hostinfo.Host{Forward6: true, Forward6ByWeft: true}}
	if list := f.Left(nil).Findings; len(list) != 1 || list[0].Code != health.ForwardingLeftOn {
		t.Errorf("after uninstall: found %v", list)
	}
	for table, want := range map[string]int{"inet weft": 0, "inet weft_global": 0, "inet weft.records": 1} {
		f.Host.Tables = []string{table}
		if list := checkIPv6Guard(f); len(list) != want {
			t.Errorf("with the table %s: found %v", table, list)
		}
	}
}

func TestIPv6GuardIsNotedOnlyIfWeftCannotTurnForwardingOff(t *testing.T) {
	for name, c := range map[string]struct {
		host hostinfo.Host
		want int
	}{
		"the 1 of release 1.1.0":          {hostinfo.Host{Forward6: true, Forward6ForAll: true}, 1},
		"the unsigned 2 of release 1.2.0": {hostinfo.Host{Forward6: true}, 0},
		"a signed 2":                      {hostinfo.Host{Forward6: true, Forward6ByWeft: true}, 0},
	} {
		f := Facts{Host: c.host, Plugins: []Plugin{{}}}
		f.Plugins[0].Guard = []string{"ipv6"}
		if list := checkIPv6Guard(f); len(list) != c.want {
			t.Errorf("with %s: found %v", name, list)
		}
	}
}
