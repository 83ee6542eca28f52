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
