//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestOverlaysWithOneSubnetStayApart checks two dual-stack overlays whose containers have the same addresses, and
// different groups at each. The second has the engine's IPAM.
func TestOverlaysWithOneSubnetStayApart(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines; in make test-all, see TestTenantsSpanHostsInOneSubnet")
	all := harness.NewMembers(t, 2)
	all.Join(t)
	overlays := []struct {
		name, vni string
		web, db   int // the hosts of the containers
		ipam      []string
	}{{"red", "4901", 0, 1, []string{"--ipam-opt", "tenant=red"}}, {"blue", "4902", 1, 0, []string{"--ipam-driver", "default"}}}
	addrs := [][]string{{"10.49.0.2", "fd00:49::2"}, {"10.49.0.3", "fd00:49::3"}}
	for _, n := range overlays {
		for group, host := range map[string]int{"web": n.web, "db": n.db} {
			name := n.name + "-" + group
			args := []string{"-o", "mode=overlay", "-o", "vni=" + n.vni,
				"--subnet", "10.49.0.0/24", "--ipv6", "--subnet", "fd00:49::/64",
				"-o", "egress=engine", "-o", "policy=closed", "-o", "allow=web -> db; lan,internet -> *"}
			all[host].WeftNetwork(t, n.name, append(args, n.ipam...)...)
			all[host].Run(t, name, "--hostname", name,
				"--network", "name="+n.name+",driver-opt=group="+group+",ip="+addrs[host][0]+",ip6="+addrs[host][1])
		}
	}
	for _, n := range overlays {
		for _, addr := range addrs[n.db] {
			all[n.web].Dials(t, n.name+"-web", addr, n.name+"-db")
		}
		out := all[n.db].Must(t, "exec", n.name+"-db", "/probe", "dial", "-timeout", "300ms", "tcp", addrs[n.web][0]+":80")
		if !strings.Contains(out, "timeout") {
			t.Errorf("%s-db reaches web, as only the other overlay's container with its address may: %s", n.name, out)
		}
	}
	// Docker's IPAM knows only this host. It may choose blue-web's address, which weft would refuse first.
	all[0].Refuses(t, []string{"overlaps", "docker network disconnect"},
		"network", "connect", "--ip", "10.49.0.9", "--ip6", "fd00:49::9", "blue", "red-web")
	out, err := all[0].Weft(t, "policy", "test", addrs[0][0], addrs[1][0])
	if err == nil || !strings.Contains(err.Error(), "is on both networks") {
		t.Errorf("policy test with addresses that both networks have: %s, %v", out, err)
	}
}
