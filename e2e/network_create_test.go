//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

// weftSays runs a command of weft whose output must have a text, and returns what follows that.
func (e *engine) weftSays(t *testing.T, line, want string) string {
	t.Helper()
	args := append([]string{"env", "DOCKER_HOST=unix://" + e.socket(), suite.weft}, strings.Fields(line)...)
	out, err := e.inside(args...).CombinedOutput()
	_, rest, found := strings.Cut(string(out), want)
	if !found {
		t.Fatalf("%s: weft %s: %v\n%s\nwant %q", e.name, line, err, out, want)
	}
	return rest
}

// TestNetworkCreateNeedsOnlyAName checks `weft network create` on a LAN, and on two hosts. Both create the network red
// before they meet.
func TestNetworkCreateNeedsOnlyAName(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 2)
	first, second := all[0], all[1]
	first.net(t, "ip", "route", "replace", "default", "via", client4)
	first.installPlugin(t, "UNDERLAY=lan0")
	second.installPlugin(t, "UNDERLAY=lan0")

	server := first.lan.dhcpHost(t)
	first.weftSays(t, "network create lan --lan", "Created lan on the LAN of lan0")
	first.weftSays(t, "network create lan --lan", "nothing was changed")
	first.run(t, "web", "--network", "lan")
	server.has(t, first.address(t, "web", "lan"))
	first.must(t, "rm", "-f", "web")
	first.must(t, "network", "rm", "lan")

	first.weftSays(t, "network create blue --overlay", "in no cluster")
	token := strings.Fields(first.weftSays(t, "cluster token", "JOIN="))[0]
	first.weftSays(t, "network create blue --overlay --subnet 10.44.0.0/24 -o port=4800", "only host so far")
	first.run(t, "alpha", "--network", "blue")
	second.weftSays(t, "cluster token", "JOIN=")
	for _, e := range all {
		e.weftSays(t, "network create red --overlay", "only host so far")
	}
	const separate = "network red: host host1 has created it separately"
	second.weftSays(t, "cluster join "+token, separate)
	second.weftSays(t, "network create red --overlay", separate)
	second.must(t, "network", "rm", "red")
	second.weftSays(t, "network create red --overlay", "shared with host1")

	second.weftSays(t, "network create blue --overlay", "shared with host1")
	second.run(t, "beta", "--network", "blue")
	second.dials(t, "beta", first.address(t, "alpha", "blue"), "alpha")
	for i, e := range all {
		e.must(t, "rm", "-f", []string{"alpha", "beta"}[i])
		e.must(t, "network", "rm", "blue", "red")
		e.checkClean(t)
	}
}

func TestSecondHostFollowsIntoEncryption(t *testing.T) {
	t.Parallel()
	needKind(t, "wireguard")
	all := newMembers(t, 2)
	first, second := all[0], all[1]
	first.installPlugin(t, "UNDERLAY=lan0")
	second.installPlugin(t, "UNDERLAY=lan0")
	first.waitPlugin(t)
	token := strings.Fields(first.weftSays(t, "cluster token", "JOIN="))[0]
	first.weftSays(t, "network create blue --overlay --encrypted", "Traffic between hosts is encrypted")
	second.weftSays(t, "cluster join "+token, "Joined host1")
	second.weftSays(t, "network create blue --overlay", "Traffic between hosts is encrypted")
	first.run(t, "alpha", "--network", "blue")
	second.run(t, "beta", "--network", "blue")
	second.dials(t, "beta", first.address(t, "alpha", "blue"), "alpha")
	for i, e := range all {
		e.must(t, "rm", "-f", []string{"alpha", "beta"}[i])
		e.must(t, "network", "rm", "blue")
		e.checkClean(t)
	}
}
