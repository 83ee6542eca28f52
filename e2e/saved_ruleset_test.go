//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/iptablestest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestSavedRulesetLoadsAtBootAndStaleCopyIsReplaced(t *testing.T) {
	t.Parallel()
	nft := filepath.Join(iptablestest.Programs(t, iptablestest.Stable), "nft")
	harness.NeedPlugin(t)
	e := harness.NewEngine(t, nil)
	e.Nft = nft // An older one crashes on the sets that this one loads.
	e.InstallPlugin(t)
	e.WeftNetwork(t, "net1")
	e.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan", "-o", "host_access=true", "-o", "probe=false")...)
	e.Run(t, "alpha", "--network", "lan")
	e.Run(t, "old", "--network", "net1", "-p", "8080:80", "-p", "18081:80")
	file := filepath.Join(t.TempDir(), "nftables.conf")
	if err := os.WriteFile(file, []byte(e.Net(t, nft, "list", "ruleset")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	e.RebootAfter(t, func() {
		e.Net(t, nft, "-f", file)
		e.Net(t, "sh", "-ec", "for n in 1 2 3 4; do ip link add early$n type veth; ip link del early$n; done") // Later links get other indexes.
	})
	e.WaitPlugin(t)
	e.Must(t, "start", "alpha")
	e.Run(t, "new", "--network", "net1", "-p", "8082:80")
	hostGateway := e.Must(t, "network", "inspect", "bridge", "-f", "{{(index .IPAM.Config 0).Gateway}}")
	e.Serve(t, "tcp:80", "udp:"+hostGateway+":53")
	stalePort := regexp.MustCompile(`tcp \. 18081\b`)
	wantCurrentRules := func(when string) {
		t.Helper()
		waittest.For(t, "the current rules "+when, func() error {
			if port := stalePort.FindString(e.Net(t, nft, "list", "ruleset")); port != "" {
				return fmt.Errorf("%s is still published", port)
			}
			if harness.Suite.Version.Major < 28 {
				return nil // These engines have a conntrack rule in FORWARD. Once nft has loaded it, iptables cannot list the chain.
			}
			forward, err := harness.Output(e.InNet("iptables-nft", "-S", "FORWARD"))
			if err != nil {
				return err
			}
			if strings.Count(forward, "0x10000000 -m comment --comment weft -j ACCEPT") != 1 {
				return fmt.Errorf("FORWARD:\n%s", forward)
			}
			return nil
		})
		e.Sees(t, e.LAN.Client, harness.Host4+":8082", "new")
		e.Dials(t, "alpha", hostGateway, e.Name)
	}
	wantCurrentRules("after the boot")

	e.Allow("repaired: ", 0, 200, "a saved ruleset is loaded twice")
	e.Net(t, nft, "-f", file)
	wantCurrentRules("after a reload")
	e.Net(t, nft, fmt.Sprintf("flush ruleset; include %q", file))
	wantCurrentRules("after a reload with a flush")
}
