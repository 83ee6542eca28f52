package restore

import (
	"encoding/json"
	"strings"
	"testing"
)

// If dhcp= does not spell this host's name exactly, DHCP keeps using the interface meant for all other hosts, so the
// parent must stay that interface too.
func TestRestoredParentStaysOnTheLANOfItsDHCPServer(t *testing.T) {
	const list = "H11:lan0,*:eth0"
	for dhcp, want := range map[string]struct {
		parent   string
		reported int
	}{list: {"eth0", 0}, "lan0": {list, 1}} {
		var n Network
		err := json.Unmarshal([]byte(`{"Id":"n1","Scope":"local","Driver":"weft:latest","Options":{"parent":"`+list+`"},
			"IPAM":{"Driver":"weft:latest","Options":{"dhcp":"`+dhcp+`"},"Config":[{"Subnet":"10.0.0.0/24"}]}}`), &n)
		if err != nil {
			t.Fatal(err)
		}
		n.Plugin = n.Driver
		f := &fake{}
		r := &Restorer{Call: f.call, HostName: "h11", Driver: func(string) (Driver, error) { return f, nil }}
		res, err := r.Network(t.Context(), n)
		calls := strings.Join(f.lines, "\n")
		if err != nil || !strings.Contains(calls, `"parent":"`+want.parent+`"`) || len(res.Changed) != want.reported {
			t.Errorf("dhcp=%s: %v, reported %q, calls:\n%s", dhcp, err, res.Changed, calls)
		}
	}
}
