package doctor

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestDHCPServersAreSoughtOnRenamedParent(t *testing.T) {
	var h hoststatus.Host
	networks := `[{"link":"enp1s0","options":{"parent":"eth0"},"subnets":[{"pool":"10.9.0.0/24"}]}]`
	if err := json.Unmarshal([]byte(networks), &h.Networks); err != nil {
		t.Fatal(err)
	}
	for pool, want := range map[string]string{"10.9.0.0/24": "enp1s0", "10.8.0.0/24": "eth0"} {
		if got := presentLink(h, "eth0", pool); got != want {
			t.Errorf("pool %s: %s, want %s", pool, got, want)
		}
	}
}

func TestSilentServerFindingNamesIdleLeasesOfItsLink(t *testing.T) {
	var p Plugin
	a := netip.MustParseAddr("192.168.1.53")
	p.IdleLeases = []poolstatus.IdleLease{{Name: "job-1", Address: a, Link: "eth0"}, {Name: "cam", Address: a, Link: "eth1"}}
	got := silentServerFinding(p, "eth0")
	if !strings.HasSuffix(got.Detail, ": job-1") || !strings.Contains(got.Do, "weft address release --removed") {
		t.Errorf("%+v", got)
	}
}
