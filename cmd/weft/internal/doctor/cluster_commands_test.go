package doctor

import (
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// troubledPlugin has a duplicate ID, a stopped peer, a spare key, and a service that nobody serves.
func troubledPlugin(socket string, in remedy.Installation) Plugin {
	peer := netip.MustParseAddrPort("192.0.2.2:7947")
	p := Plugin{Host: hoststatus.Empty(), Socket: socket, Settings: map[string]string{"socket": "/run/docker/plugins/weft.sock"}}
	p.Installation = in
	p.Networks = []status.Network{{ID: "n1"}}
	p.GossipPorts = map[netip.AddrPort]error{peer: syscall.ECONNREFUSED}
	p.Cluster.Peers = []cluster.Peer{{ID: "2", Name: "host2", VTEP: peer.Addr(), Unreachable: time.Now()}}
	p.Cluster.Warnings = []cluster.Warning{cluster.DuplicateIDWarning("1", time.Now(), nil)}
	p.Cluster.SpareKeys = 1
	p.Cluster.Alone = time.Now()
	return p
}

func TestClusterCommandsSuitInstallation(t *testing.T) {
	const dnsrr = "docker service update --endpoint-mode dnsrr web"
	other := remedy.Installation{Plugin: "other:latest", Instance: "global"}
	for name, c := range map[string]struct {
		plugins []Plugin
		want    []string
	}{
		"service": {[]Plugin{troubledPlugin("/var/lib/weft/admin.sock", remedy.Installation{Service: true})}, []string{
			dnsrr, "systemctl restart weft", "systemctl start weft",
			"weft cluster forget host2", "weft cluster new-id", "weft cluster token", "weft secret prune",
		}},
		"second plugin": {[]Plugin{{Host: hoststatus.Empty()}, troubledPlugin("/plugins/p1/propagated-mount/admin.sock", other)}, []string{
			"docker plugin enable other", dnsrr,
			"weft cluster forget host2 --instance global", "weft cluster join TOKEN --plugin other",
			"weft cluster new-id --instance global", "weft cluster token --instance global", "weft secret prune --instance global",
			"weft set --restart --plugin other", "weft set engine.source=/var/run/docker.sock --plugin other",
		}},
	} {
		web := engine.Service{Name: "web", Addr: netip.MustParseAddr("10.45.0.2"), Tasks: []engine.Task{{}}}
		f := Facts{Plugins: c.plugins, Drivers: map[string]string{"p1": "other:latest"}, Services: map[string][]engine.Service{"n1": {web}}}
		var got []string
		for _, finding := range slices.Concat(f.run(checkPlugins), f.run(checkGossipPorts), f.run(checkSpareKeys), f.run(checkServices)) {
			got = append(got, remedy.Commands(finding.Do)...)
		}
		slices.Sort(got)
		if got = slices.Compact(got); !slices.Equal(got, c.want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, c.want)
		}
	}
}
