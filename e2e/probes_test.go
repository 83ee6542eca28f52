//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// prints runs a command once, and checks whether it succeeds and that its output has all texts.
func (u *siteUser) prints(command string, succeeds bool, texts ...string) {
	u.t.Helper()
	out, err := u.tries(command)
	u.t.Logf("%s$ %s\n%s", u.e.Name, command, out)
	if (err == nil) != succeeds {
		u.t.Errorf("%s: error %v, want success: %t", command, err, succeeds)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			u.t.Errorf("%s: no %q in the output", command, text)
		}
	}
}

func TestProbesNamePolicyAndBlockedTunnel(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, twoHostSite(t))
	awaitOverlay(t, u.hosts[0], "blue") // The hosts know each other afterwards.
	u.deploysOverlayProject(0, "80")
	u.deploysOverlayProject(1, "80")
	const db = overlayDB + ":80"
	u.awaitsOutput("weft explain web "+db, "web reaches")
	for host := range u.hosts {
		u.at(host).awaitsOutput(`weft status --json | grep -q '"answered": *[1-9]' && echo heartbeats`, "heartbeats")
	}

	t.Log("on a healthy network, only the policy refuses pings")
	const refusal = "the policy of network shop refuses the probe (policy=closed"
	u.prints("weft ping -c 1 web "+overlayDB, false, refusal)
	u.prints("weft test shop", true, "host2", "refused by the policy (policy=closed")

	t.Log("both hosts see a blocked tunnel with their first command, and the one that blocks it names its rule")
	u.at(1).runs("iptables -I INPUT -p udp --dport 4793 -j DROP")
	const remedy, rule = "open UDP port 4793", "rule 1 of chain INPUT in table ip filter"
	u.prints("weft ping -c 1 web "+db+" | tr -s ' '", true, "tunnel host host2 1 0 -", remedy)
	u.prints("weft explain web "+db, false, "the tunnel to host host2", remedy)
	u.at(1).prints("weft ping -c 1 db 10.44.1.2", false, rule, remedy)
	u.at(1).prints("weft explain 10.44.1.2 db:80", false, rule, remedy)
	u.prints("weft test shop", false, remedy)

	u.at(1).runs("iptables -D INPUT -p udp --dport 4793 -j DROP")
	u.awaitsOutput("weft ping -c 1 web "+db+" | tr -s ' '", "tunnel host host2 1 1 ")
}

func TestDockersSocketIsBlamedOnlyWhereItIsMissing(t *testing.T) {
	t.Parallel()
	if harness.Suite.Version.Major < 29 {
		t.Skip("before Docker 29, a host without the socket refuses dns=true")
	}
	u := newSiteUser(t, twoHostSite(t))
	const create = "weft network create blue --overlay -o dns=true"
	u.at(1).runs("weft install --docker-socket")
	u.at(1).awaitsOutput(create+" && echo created", "created")
	u.awaitsOutput(create+" && echo created", "created")
	u.at(1).runs("start web --network blue --network-alias www; start db --network blue; docker stop db")
	u.runs(`start app --network blue --dns "$(docker network inspect -f '{{(index .IPAM.Config 0).Gateway}}' blue)"`)

	u.awaitsOutput("weft doctor", "the plugin lacks Docker's socket", "weft set engine.source=")
	if out := u.awaitsOutput("weft explain app db:80", "no host runs"); strings.Contains(out, "socket") {
		t.Errorf("explain advises the socket, although db's host has it: %s", out)
	}
	u.runs("weft install --docker-socket")
	u.awaitsNoFinding("socket-missing")
}
