//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// awaitPeerRemoved waits until `weft status peers` has neither the name nor the address of a host.
func awaitPeerRemoved(t *testing.T, e, gone *harness.Engine) {
	t.Helper()
	waittest.For(t, e.Name+" forgets "+gone.Name, func() error {
		out, err := e.Peers(t)
		if strings.Contains(out, gone.Name) || strings.Contains(out, gone.VTEP()) {
			return errors.New(out)
		}
		return err
	})
}

// awaitOverlay repeats `weft network create`, which refuses while a host is missing or slow.
func awaitOverlay(t *testing.T, e *harness.Engine, name string, flags ...string) {
	t.Helper()
	waittest.For(t, e.Name+" creates "+name, func() error {
		_, err := e.AsUser(append([]string{harness.Suite.Weft, "network", "create", name, "--overlay"}, flags...)...)
		return err
	})
}

// awaitToken waits until a host's token names this host and one other, and returns it.
func awaitToken(t *testing.T, e, other *harness.Engine) (token string) {
	t.Helper()
	want := fmt.Sprintf("@%s:7947,%s:7947", e.VTEP(), other.VTEP())
	waittest.Until(t, "the token ends with "+want, func() bool {
		token = strings.Fields(weftSays(t, e, "cluster token", "JOIN="))[0]
		return strings.HasSuffix(token, want)
	})
	return token
}

// TestClusterOutlivesHostsThatMadeItsTokens moves the first host to another address, and then loses it. The second host
// leaves, and the third is left with all addresses.
func TestClusterOutlivesHostsThatMadeItsTokens(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 3)
	first, second, third := all[0], all[1], all[2]
	for _, e := range all {
		e.InstallPlugin(t, "UNDERLAY=lan0")
	}
	first.WaitPlugin(t)
	token := strings.Fields(weftSays(t, first, "cluster token", "JOIN="))[0]
	weftSays(t, second, "cluster join "+token, "Joined host1")
	awaitOverlay(t, first, "blue", "--subnet", "10.44.0.0/24")
	awaitOverlay(t, second, "blue")

	first.Net(t, "ip", "addr", "del", first.Addrs[0], "dev", "lan0")
	first.Addrs[0] = harness.UnderlayAddr(20) + "/24"
	first.Net(t, "ip", "addr", "add", first.Addrs[0], "dev", "lan0")
	token = awaitToken(t, second, first)
	awaitOverlay(t, second, "moved")
	weftSays(t, third, "cluster join "+token, "Joined")
	awaitOverlay(t, third, "blue")

	first.Lose(t, "the host dies")
	for _, e := range all[1:] {
		e.AwaitPeerState(t, first.Name, "unreachable")
		weftSays(t, e, "network create red --overlay", "weft cluster forget host1")
		weftSays(t, e, "cluster forget host1", "weft address takeover host1 --force")
		awaitPeerRemoved(t, e, first)
	}
	weftSays(t, second, "address takeover host1 --force", "has taken over")
	token = awaitToken(t, third, second)
	awaitOverlay(t, third, "red")

	second.Must(t, "network", "rm", "moved")
	weftSays(t, second, "cluster leave", "network blue spans hosts")
	second.Must(t, "network", "rm", "blue")
	weftSays(t, second, "cluster leave", "This host is in no cluster now.\n")
	weftSays(t, second, "set", "\nJOIN=\n")
	weftSays(t, second, "network create blue --overlay", "in no cluster")
	awaitPeerRemoved(t, third, second)
	third.Run(t, "web", "--network", "blue", "--ip", "10.44.0.2") // The address was the first host's.

	weftSays(t, second, "cluster join "+token, "Joined host3")
	awaitOverlay(t, second, "blue")
	second.Run(t, "client", "--network", "blue")
	second.Dials(t, "client", "10.44.0.2", "web")
	all[1:].End(t)
	weftSays(t, second, "set JOIN=", "this host is cut off from its cluster")
}

// TestSwarmForgetsRemovedNode checks a manager, and a worker without Docker's socket.
func TestSwarmForgetsRemovedNode(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "three nodes; in make test-all, see TestOnlyListedMembersForgetOnlyUnlistedHosts")
	all := harness.NewMembers(t, 3)
	manager, rest, dead := all[0], all[:2], all[2]
	manager.InstallPlugin(t, "SCOPE=global", "engine.source="+manager.Socket())
	manager.InitSwarm(t)
	for _, e := range all[1:] {
		e.InstallPlugin(t, "SCOPE=global")
		e.JoinSwarm(t, manager, "worker")
	}
	manager.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--subnet", "10.45.0.0/16", "green")
	manager.GlobalService(t, "web", "green")
	all.Tasks(t, "web", "green")
	all.AwaitEntries(t, "green")

	dead.Lose(t, "the node dies")
	for _, e := range rest {
		e.AwaitPeerState(t, dead.Name, "unreachable")
	}
	manager.Must(t, "node", "rm", "--force", dead.Name)
	for _, e := range rest {
		awaitPeerRemoved(t, e, dead)
	}
	rest.AwaitEntries(t, "green")
	manager.Must(t, "service", "rm", "web")
	rest.Empty(t)
	removeSoon(t, manager, "green")
	for _, e := range rest {
		e.CheckClean(t)
	}
}
