//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// weftSays runs a command of weft whose output must have a text, and returns what follows that.
func weftSays(t *testing.T, e *harness.Engine, line, want string) string {
	t.Helper()
	args := append([]string{"env", "DOCKER_HOST=unix://" + e.Socket(), harness.Suite.Weft}, strings.Fields(line)...)
	out, err := e.Inside(args...).CombinedOutput()
	_, rest, found := strings.Cut(string(out), want)
	if !found {
		t.Fatalf("%s: weft %s: %v\n%s\nwant %q", e.Name, line, err, out, want)
	}
	return rest
}

// TestNetworkCreateNeedsOnlyAName checks `weft network create` on a LAN, and on two hosts. Both create the network red
// before they meet.
func TestNetworkCreateNeedsOnlyAName(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 2)
	first, second := all[0], all[1]
	first.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	first.InstallPlugin(t, "UNDERLAY=lan0")
	second.InstallPlugin(t, "UNDERLAY=lan0")

	server := first.LAN.DHCPHost(t)
	weftSays(t, first, "network create lan --lan", "Created lan on the LAN of lan0")
	weftSays(t, first, "network create lan --lan", "nothing was changed")
	first.Run(t, "web", "--network", "lan")
	server.Has(t, first.Address(t, "web", "lan"))
	first.Must(t, "rm", "-f", "web")
	first.Must(t, "network", "rm", "lan")

	weftSays(t, first, "network create blue --overlay", "in no cluster")
	token := strings.Fields(weftSays(t, first, "cluster token", "JOIN="))[0]
	weftSays(t, first, "network create blue --overlay --subnet 10.44.0.0/24 -o port=4800", "only host so far")
	first.Run(t, "alpha", "--network", "blue")
	weftSays(t, second, "cluster token", "JOIN=")
	for _, e := range all {
		weftSays(t, e, "network create red --overlay", "only host so far")
	}
	const separate = "network red: host host1 has created it separately"
	weftSays(t, second, "cluster join "+token, separate)
	weftSays(t, second, "network create red --overlay", separate)
	second.Must(t, "network", "rm", "red")
	weftSays(t, second, "network create red --overlay", "shared with host1")

	weftSays(t, second, "network create blue --overlay", "shared with host1")
	second.Run(t, "beta", "--network", "blue")
	second.Dials(t, "beta", first.Address(t, "alpha", "blue"), "alpha")
	for i, e := range all {
		e.Must(t, "rm", "-f", []string{"alpha", "beta"}[i])
		e.Must(t, "network", "rm", "blue", "red")
		e.CheckClean(t)
	}
}

func TestSecondHostFollowsIntoEncryption(t *testing.T) {
	t.Parallel()
	harness.NeedKind(t, "wireguard")
	all := harness.NewMembers(t, 2)
	first, second := all[0], all[1]
	first.InstallPlugin(t, "UNDERLAY=lan0")
	second.InstallPlugin(t, "UNDERLAY=lan0")
	first.WaitPlugin(t)
	token := strings.Fields(weftSays(t, first, "cluster token", "JOIN="))[0]
	weftSays(t, first, "network create blue --overlay --encrypted", "Traffic between hosts is encrypted")
	weftSays(t, second, "cluster join "+token, "Joined host1")
	weftSays(t, second, "network create blue --overlay", "Traffic between hosts is encrypted")
	first.Run(t, "alpha", "--network", "blue")
	second.Run(t, "beta", "--network", "blue")
	second.Dials(t, "beta", first.Address(t, "alpha", "blue"), "alpha")
	for i, e := range all {
		e.Must(t, "rm", "-f", []string{"alpha", "beta"}[i])
		e.Must(t, "network", "rm", "blue")
		e.CheckClean(t)
	}
}
