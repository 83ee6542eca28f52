//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/released"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// TestReleased records the state that the release WEFT_RELEASED, a commit, leaves on hosts that lose power while
// containers run. It writes one set of files per host to build/released, and tests of later releases open them. The
// sets omit networks that this machine's kernel does not support, such as ipvlan.
//
// In the sets of all releases, host N has the address 10.99.0.N on its card eth0.
func TestReleased(t *testing.T) {
	commit := os.Getenv("WEFT_RELEASED")
	if commit == "" {
		t.Skip("make released runs it")
	}
	harness.Suite.Bundle = releasetest.Bundle(t, commit) // The bundle must be set before the first engine starts.
	if err := harness.CopyWeft(); err != nil {
		t.Fatal(err)
	}
	later, err := harness.Output(exec.Command("git", "rev-list", "--count", commit+"..HEAD"))
	if err != nil {
		t.Fatal(err)
	}
	harness.Suite.Past = strings.TrimSpace(later) != "0"
	dir, err := filepath.Abs(filepath.Join("../build/released", commit))
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		name  string
		write func(t *testing.T, dir string)
	}{
		{"engine", released.WriteEngine},
		{"between bridges", released.WriteBetweenBridges},
		{"no default route", released.WriteNoDefaultRoute},
		{"changed MAC", released.WriteChangedMAC},
		{"closed ports", released.WriteClosedPorts},
		{"identities", released.WriteIdentities},
		{"LAN changes", released.WriteLANChanges},
		{"last groups", released.WriteLastGroups},
		{"names", released.WriteNames},
		{"network names", released.WriteNetworkNames},
		{"pins", released.WritePins},
		{"saved policies", released.WriteSavedPolicies},
		{"stored policies", released.WriteStoredPolicies},
		{"reinstalled", released.WriteReinstalled},
		{"peers", released.WritePeers},
		{"VPN", released.WriteVPN},
		{"no password", released.WriteNoPassword},
		{"etcd", released.WriteEtcd},
		{"swarm", released.WriteSwarm},
		{"swarm on a LAN", released.WriteSwarmLAN},
		{"left", released.WriteLeft},
		{"forgotten", released.WriteForgotten},
	} {
		t.Run(x.name, func(t *testing.T) { x.write(t, dir) })
	}
}
