package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/restore"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

const rareSubnetsKey = "host/rare-subnets"

func wantNextSubnet(t *testing.T, p *servetest.Plugin, want string) {
	t.Helper()
	if got := p.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local"}`)["Pool"]; got != want {
		t.Errorf("the automatic subnet is %v, want %s", got, want)
	}
}

func TestNewInstallationKeepsRareSubnetsThroughRestartAndReinstall(t *testing.T) {
	t.Parallel()
	ns, first := netnstest.New(t), t.TempDir()
	for i, state := range []string{first, first, t.TempDir()} {
		p := servetest.StartIn(t, ns, state)
		wantNextSubnet(t, p, fmt.Sprintf("172.16.%d.0/24", 176+i))
		p.Stop(t)
	}
}

func TestSettingsTakePrecedenceOverRareSubnets(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"POOLS=172.16.0.0/12:24,10.0.0.0/8:24,192.168.0.0/16:24": "172.16.0.0/24",
		"POOLS=fd00:1::/48:64": "172.16.176.0/24",
		"SCOPE=global":         "10.128.0.0/24",
	} {
		wantNextSubnet(t, servetest.StartIn(t, netnstest.New(t), t.TempDir(), setting), want)
	}
}

// The earlier installation has no network at the upgrade, as after docker compose down.
func TestUpgradeAndReinstallKeepOrderOfSubnets(t *testing.T) {
	t.Parallel()
	const releaseWithoutRareSubnets = releasetest.SecondStable
	earlier := releasetest.Build(t, releaseWithoutRareSubnets)
	ns, first := netnstest.New(t), t.TempDir()
	cmd := servetest.ServeCommand(first)
	cmd.Path = earlier
	var p *servetest.Plugin
	ns.Do(func() { p = servetest.StartCommand(t, first, cmd) })
	p.AwaitServing(t)
	p.Stop(t)
	for i, state := range []string{first, t.TempDir()} {
		p = servetest.StartIn(t, ns, state)
		wantNextSubnet(t, p, fmt.Sprintf("172.16.%d.0/24", i))
		p.Stop(t)
	}
}

func TestStateWithoutInstanceKeepsOrderOfSubnets(t *testing.T) {
	t.Parallel()
	ns, state := netnstest.New(t), t.TempDir()
	p := servetest.StartIn(t, ns, state)
	p.AwaitServing(t)
	p.Stop(t)
	deleteRecords(t, filepath.Join(state, "weft.db"), instanceKey, rareSubnetsKey)
	wantNextSubnet(t, servetest.StartIn(t, ns, state), "172.16.0.0/24")
}

func TestRestoredNetworkBringsBackOrderOfSubnets(t *testing.T) {
	t.Parallel()
	for _, first := range []int{0, 176} {
		subnet := func(n int) string { return fmt.Sprintf("172.16.%d.0/24", first+n) }
		ns, state := netnstest.New(t), t.TempDir()
		p := servetest.StartIn(t, ns, state)
		p.AwaitServing(t)
		const network = `{"Id":%q,"Plugin":"weft","Driver":"weft","IPAM":{"Driver":"weft","Config":[{"Subnet":%q}]}}`
		request := json.RawMessage(fmt.Sprintf(network, netID, subnet(0)))
		if err := admin.Post(t.Context(), p.AdminSocket(), admin.PathRestore, request, new(restore.Result)); err != nil {
			t.Fatal(err)
		}
		wantNextSubnet(t, p, subnet(1))
		p.Stop(t)
		wantNextSubnet(t, servetest.StartIn(t, ns, state), subnet(2))
	}
}
