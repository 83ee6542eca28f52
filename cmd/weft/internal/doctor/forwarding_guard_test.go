package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

func TestForwardingWithoutWeftsTableIsALeftover(t *testing.T) {
	for _, family := range sysctl.Families {
		f := Facts{Host: hostinfo.Host{ForwardByWeft: []sysctl.Family{family}}}
		list := f.Left(nil).Findings
		if len(list) != 1 || list[0].Code != health.ForwardingLeftOn || !strings.Contains(list[0].Do, family.ForwardingName()+"=0") {
			t.Errorf("%s, after uninstall: found %v", family, list)
		}
		for table, want := range map[string]int{"inet weft": 0, "inet weft_global": 0, "inet weft.records": 1} {
			f.Host.Tables = []string{table}
			if list := checkForwardingGuard(f); len(list) != want {
				t.Errorf("%s, with the table %s: found %v", family, table, list)
			}
		}
	}
}

func TestGuardIsNotedOnlyIfWeftCannotTurnForwardingOff(t *testing.T) {
	ipv4, ipv6 := []sysctl.Family{sysctl.IPv4}, []sysctl.Family{sysctl.IPv6}
	for name, c := range map[string]struct {
		guard string
		host  hostinfo.Host
		want  int
	}{
		"the 1 of release 1.3.0":          {"ipv4", hostinfo.Host{ForwardForAll: ipv4}, 1},
		"the 1 of release 1.1.0":          {"ipv6", hostinfo.Host{ForwardForAll: ipv6}, 1},
		"the unsigned 2 of release 1.2.0": {"ipv6", hostinfo.Host{}, 0},
		"a signed 2 beside Docker's 1":    {"ipv6", hostinfo.Host{ForwardForAll: ipv4, ForwardByWeft: ipv6}, 0},
	} {
		f := Facts{Host: c.host, Plugins: []Plugin{{}}}
		f.Plugins[0].Guard = []string{c.guard}
		if list := checkForwardingGuard(f); len(list) != c.want {
			t.Errorf("with %s: found %v", name, list)
		}
	}
}
