package doctor

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestDroppedOptionsAreWarningIfFileAsksForDHCP(t *testing.T) {
	for _, c := range []struct {
		options, override, version string
		want                       health.Severity
		says                       string
	}{
		{"{dhcp: '${PARENT:-eth0}'}", "", "2.40.3", health.Warning, "--ipam-opt dhcp=eth0 shop_lan_dhcp && cd "},
		{"{keep: 0}", "{dhcp: eth0}", "5.5.0", health.Warning, "add the IPAM option keep to the first command"},
		{"{keep: 1h}", "", "2.40.3", health.Note, "NAME --lan --parent eth0 -o host_access=false --plugin second:latest"},
	} {
		dir := t.TempDir()
		for name, options := range map[string]string{"a.yaml": c.options, "b.yaml": c.override} {
			text := "networks:\n  other:\n  lan:\n    ipam:\n      options: " + options + "\n"
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		files, _ := project.FindProject(engine.ComposeProject{Name: "shop", Dir: dir, Files: []string{"a.yaml", "b.yaml"}})
		n := engine.Network{ID: "n", Name: "shop_lan", Driver: "second:latest"}
		n.IPAM.Driver = n.Driver
		n.Labels.ComposeProject = "shop"
		n.Labels.ComposeNetwork = "lan"
		n.Labels.ComposeVersion = c.version
		p := Plugin{Socket: "/plugins/id/propagated-mount/admin.sock",
			Networks: []status.Network{{ID: "n", Mode: "macvlan", Link: "eth0", Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("192.168.1.0/24")}}}}}
		got := checkLostIPAMOptions(Facts{
			Engine: &engine.Engine{Networks: []engine.Network{n}}, Drivers: map[string]string{"id": n.Driver},
			Plugins: []Plugin{p}, Projects: []Project{{Project: files}},
		})
		if len(got) != 1 || got[0].Code != health.IPAMOptionsDropped || got[0].Severity != c.want || !strings.Contains(got[0].Do, c.says) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestIPAMOptionsThatDidNotReachWeftAreReported(t *testing.T) {
	dhcp := map[string]string{"dhcp": "eth0"}
	for _, c := range []struct {
		mode, ipam, compose, ipRange string
		options                      map[string]string
		want                         health.Code
	}{
		{mode: "macvlan", ipam: "default", options: dhcp, want: health.IPAMOptionsIgnored},
		{mode: "macvlan", ipam: "default"},
		{mode: "macvlan", ipam: "weft"},
		{mode: "macvlan", ipam: "weft", compose: "1.29.2"},
		{mode: "macvlan", ipam: "weft", compose: "2.40.3+ds1", want: health.IPAMOptionsDropped},
		{mode: "ipvlan", ipam: "weft", compose: "v5.5.0", want: health.IPAMOptionsDropped},
		{mode: "macvlan", ipam: "weft", compose: "5.5.1"},
		{mode: "macvlan", ipam: "weft", compose: "2.40.3", ipRange: "192.168.1.192/26"},
		{mode: "macvlan", ipam: "weft", compose: "2.40.3", options: dhcp},
		{mode: "bridge", ipam: "weft", compose: "2.40.3"},
	} {
		n := engine.Network{ID: "n", Name: "lan", Driver: "weft"}
		n.Labels.ComposeVersion = c.compose
		n.IPAM.Driver = c.ipam
		n.IPAM.Options = c.options
		n.IPAM.Config = []engine.Subnet{{Subnet: "192.168.1.0/24", IPRange: c.ipRange}}
		p := Plugin{Settings: map[string]string{"socket": "/run/weft.sock"},
			Networks: []status.Network{{ID: "n", Mode: c.mode}}}
		got := checkLostIPAMOptions(Facts{Plugins: []Plugin{p}, Engine: &engine.Engine{Networks: []engine.Network{n}}})
		if len(got) != min(len(c.want), 1) || len(got) == 1 && got[0].Code != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
