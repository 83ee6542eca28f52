//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// The host has addresses in both subnets of the server, so the engine knows each as 0.0.0.0/0.
func TestRestoreFindsBothFamiliesOfServerOnHostsLAN(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a rare network; in make test-all, see TestReinstalledPluginRestoresNetworks")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	s := e.LAN.AddressServer(t)
	s.Admit(t, e, harness.IPAM4)
	e.Net(t, "ip", "addr", "add", "192.168.7.200/24", "dev", "lan0")
	e.Net(t, "ip", "addr", "add", "2001:db8:7::200/64", "dev", "lan0", "nodad")
	e.WeftNetwork(t, "lab", "--ipv6", "-o", "mode=macvlan", "-o", "parent=lan0",
		"--ipam-opt", "server=https://"+harness.IPAM4+":8443", "--ipam-opt", "server.network=lab", "--ipam-opt", "server.spare=0")
	e.Run(t, "before", "--network", "lab")

	e.Must(t, "plugin", "rm", "-f", harness.PluginName)
	e.Net(t, "nft", "delete", "table", "inet", "weft.records")
	e.InstallPlugin(t)
	e.WaitPlugin(t)
	s.Admit(t, e, harness.IPAM4)
	s.Write(t, "plan.json", harness.LabPlan) // frees the addresses of the host's previous ID
	if out, err := restoreNetworks(t, e); err != nil || !strings.Contains(out, "lab: restored, with 1 running") {
		t.Fatalf("weft network restore: %v\n%s", err, out)
	}
	e.Run(t, "after", "--network", "lab")
	e.Dials(t, "after", e.Addresses(t, "before", "lab")[1], "before")
	e.RemoveAll(t)
}
