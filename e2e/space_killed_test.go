//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestSharedSpaceStaysConsistentWhenPluginIsKilled has two hosts that share a subnet through etcd, in each mode. The
// plugin of one is killed while it starts containers. No address is assigned twice, and none is lost.
func TestSharedSpaceStaysConsistentWhenPluginIsKilled(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "shared address spaces in each mode, and the plugin killed")
	all := harness.NewMembers(t, 2)
	client := all[0].LAN.Client
	harness.EtcdOn(t, client)
	for _, e := range all {
		e.InstallPlugin(t, "STORE=etcd://"+harness.Client4+":2379", "UNDERLAY=lan0")
	}
	lan := func(mode string) []string {
		return []string{"-o", "mode=" + mode, "-o", "parent=lan0", "--subnet", lan4, "--ip-range", lan4Range, "--gateway", harness.Client4}
	}
	for _, mode := range []struct {
		name string
		args []string
		far  bool // whether the network mode connects containers of different hosts
	}{
		{"bridge", []string{"--subnet", "10.61.0.0/24"}, false},
		{"overlay", []string{"-o", "mode=overlay", "-o", "vni=" + harness.BlueVNI, "--subnet", harness.Blue4}, true},
		{"macvlan", lan("macvlan"), true},
		{"ipvlan", lan("ipvlan"), true},
	} {
		t.Run(mode.name, func(t *testing.T) {
			if mode.name == "ipvlan" {
				harness.NeedKind(t, "ipvlan")
			}
			network := "on-" + mode.name
			for _, e := range all {
				e.WeftNetwork(t, network, append([]string{"--ipam-opt", "space=" + mode.name}, mode.args...)...)
			}
			all[1].Run(t, "other", "--network", network)
			names := killedStarts(t, all[0], "k", "--network", network)
			all[1].Run(t, "late", "--network", network)
			given := map[string]string{}
			for i, list := range [][]string{names, {"other", "late"}} {
				for _, name := range list {
					a := all[i].Address(t, name, network)
					if has := given[a]; has != "" {
						t.Errorf("%s and %s have the address %s", has, name, a)
					}
					given[a] = name
					if mode.far {
						all[1].Dials(t, "other", a, name)
					}
				}
			}
			for _, e := range all {
				e.CheckAgrees(t)
				e.RemoveAll(t)
			}
		})
	}
	// The engine does not know the interrupted endpoints. The plugin deletes them a minute later.
	for _, e := range all {
		e.CheckCleanAfterKill(t)
	}
	harness.EtcdEmpty(t, client)
}
