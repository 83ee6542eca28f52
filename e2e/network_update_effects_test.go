//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func TestNetworkUpdatePlanNamesLostResolversAndDrains(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "an engine for two lines of a plan")
	h := sharedHost{newComposeProject(t)}
	h.e.WeftNetwork(t, "shop")
	h.e.Run(t, "plain", "--network", "shop")
	h.e.Run(t, "prepared", "--network", "shop", "--dns", "192.0.2.53")
	if harness.Suite.Version.Major >= 28 { // Whether the plugin accepts the option on an older one depends on its resolver.
		out := h.weft(t, "network update shop --dry-run -o egress_allow=example.com", "plain will resolve no outside name")
		if strings.Contains(out, "prepared will") {
			t.Error("the plan names a container that has --dns")
		}
	} else {
		harness.Note("not tested in %s: egress_allow, which this engine may refuse", t.Name())
	}

	h.e.WeftNetwork(t, "site", "-o", "mode=routed", "--subnet", "10.61.0.0/24")
	h.e.Run(t, "web", "--network", "site")
	h.weft(t, "drain web --wait 0s")
	out := h.weft(t, "network update site -y -o mtu=1400", "Opens: web is drained", "nothing was changed")
	_, advice, _ := strings.Cut(out, "Opens:")
	h.pasteCommands(t, advice)
	h.weft(t, "network update site -y -o mtu=1400", "stay stopped: web", "is updated")
}

func TestResumedNetworkUpdateLeavesUnpublishedPortClosed(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two updates")
	h := sharedHost{newComposeProject(t)}
	h.docker(t, "network create -d "+harness.Driver+" shop") // With Docker's IPAM, the plugin cannot save ports by name.
	h.e.Run(t, "db", "--network", "shop")
	h.weft(t, "publish db 8080:80 8081:80")
	const beforeStop = 1
	h.atCalls(t, map[int]string{beforeStop: "exec 3<&-; kill -KILL $PPID; exit"}).weft(t, "network update shop -y -o mtu=1400", "killed")
	h.weft(t, "unpublish db 8081:80")
	out := h.weft(t, "network update shop -y", "is updated", "stays closed")
	h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8080", "db")
	h.wantClosed(t, harness.Host4+":8081")
	h.reopenAsOffered(t, out)
	h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8081", "db")
}

func TestNetworkUpdateKeepsAddressesInEtcd(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines and etcd")
	all := harness.NewMembers(t, 2)
	etcd := harness.EtcdOn(t, all[0].LAN.Client)
	for _, e := range all {
		e.InstallPlugin(t, "STORE=etcd://"+harness.Client4+":2379", "UNDERLAY=lan0")
	}
	flags := []string{"--ipam-opt", "space=blue", "-o", "mode=overlay", "-o", "vni=" + harness.BlueVNI, "--subnet", harness.Blue4}
	h := sharedHost{composeProjectOn(t, all[0], "shop")}
	h.e.WeftNetwork(t, "shop", flags...)
	h.e.Run(t, "idle", "--network", "shop")
	h.e.Run(t, "web", "--network", "shop")
	idle := h.e.Address(t, "idle", "shop")
	h.docker(t, "stop idle")
	h.weft(t, "network update shop -y -o rate_in=20mbit", "is updated")

	all[1].WeftNetwork(t, "shop", flags...)
	all[1].Run(t, "other", "--network", "shop")
	h.docker(t, "start idle")
	if got := h.e.Address(t, "idle", "shop"); got != idle && harness.Suite.Version.Major >= 29 {
		t.Errorf("idle has %s instead of %s", got, idle)
	}

	harness.KillProcess(etcd)
	id := h.e.NetworkID(t, "shop")
	h.weft(t, "network update shop -y -o rate_in=30mbit", "etcd", "nothing was changed")
	if h.e.NetworkID(t, "shop") != id {
		t.Error("the network was replaced")
	}
	h.wantRunning(t, "web", "idle")
	harness.EtcdOn(t, all[0].LAN.Client)
}

// TestNetworkUpdateKeepsIPvlanVLANAndEncryption runs in the emulator, whose kernel has these kinds of links.
func TestNetworkUpdateKeepsIPvlanVLANAndEncryption(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"ipvlan", "vlan", "wireguard"} {
		harness.NeedKind(t, kind)
	}
	all := harness.NewMembers(t, 2)
	for i, e := range all {
		e.InstallPlugin(t, "PEERS="+harness.UnderlayAddr(2-i), "SECRET="+harness.Secret, "UNDERLAY=lan0")
	}
	all[0].AwaitPeerState(t, all[1].Name, "reachable")
	h := sharedHost{composeProjectOn(t, all[0], "shop")}
	for _, c := range []struct{ name, flags, change string }{
		{"ipvlan", "-o mode=ipvlan -o parent=lan0", "host_access=true"},
		{"VLAN", "-o mode=macvlan -o parent=lan0.10", "mtu=1400"},
		{"encrypted", "-o mode=overlay -o encrypted=true -o vni=" + harness.BlueVNI, "rate_in=20mbit"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for i, e := range all {
				flags := c.flags + " --subnet 10.61.0.0/24 --ip-range " + []string{"10.61.0.64/26", "10.61.0.128/26"}[i]
				e.WeftNetwork(t, "shop", strings.Fields(flags)...)
				e.Run(t, []string{"web", "peer"}[i], "--network", "shop")
			}
			address := h.e.Address(t, "web", "shop")
			h.weft(t, "network update shop -y -o "+c.change, "is updated")
			all[1].Dials(t, "peer", address, "web")
			if c.name == "encrypted" {
				h.weft(t, "status networks", "wireguard")
			}
			for _, e := range all {
				e.RemoveAll(t)
				e.CheckClean(t)
			}
		})
	}
}
