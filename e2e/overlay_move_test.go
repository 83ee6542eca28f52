//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// checkAddressMoves moves a container, with its addresses, from one host to the next, while a peer on the third
// pings it.
func checkAddressMoves(t *testing.T, all harness.Members) {
	t.Helper()
	const a4, a6 = "10.44.9.9", "fd44::9:9"
	peer := harness.Container{Engine: all[2], Name: "peer"}
	peer.Engine.Run(t, peer.Name, "--network", "blue")
	// Make sure that only a gratuitous ARP or neighbor advertisement can correct the peer's neighbor entries.
	pid := peer.Engine.ContainerPID(t, peer.Name)
	if _, err := harness.Output(peer.Engine.Inside("nsenter", "-t", pid, "-n", "sh", "-ec", harness.NeighborDelay, "3600")); err != nil {
		t.Fatal(err)
	}
	mover := func(e *harness.Engine, args ...string) harness.Container {
		e.Run(t, "mover", append([]string{"--network", "blue", "--ip", a4, "--ip6", a6}, args...)...)
		return harness.Container{Engine: e, Name: "mover"}
	}
	at := mover(all[0])
	all.AwaitEntries(t, "blue")
	for i, args := range [][]string{nil, {"--mac-address", "02:00:00:00:99:01"}, nil} {
		beats := map[string]*harness.ProbeProcess{a4: peer.Start(t, "beat", a4), a6: peer.Start(t, "beat", a6)}
		for a, b := range beats {
			waittest.For(t, "answers of "+a, func() error {
				if b.Out.String() == "" {
					return fmt.Errorf("none yet: %s", b.Err.String())
				}
				return nil
			})
		}
		to := all[(i+1)%2]
		at.Engine.Must(t, "rm", "-f", at.Name)
		at = mover(to, args...)
		started := time.Now()
		for a, b := range beats {
			waittest.For(t, fmt.Sprintf("move %d to %s: an answer of %s", i+1, to.Name, a), func() error {
				if last := b.Last(t); last.Before(started) {
					return fmt.Errorf("the last came %v before", started.Sub(last))
				}
				return nil
			})
			b.Stop(t)
		}
		mac := to.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.blue.MacAddress}}", at.Name)
		if len(args) > 0 && mac != args[1] {
			t.Errorf("the mover has MAC %s, want %s", mac, args[1])
		}
		neigh, err := peer.IP("neigh")
		if err != nil {
			t.Fatal(err)
		}
		for a := range beats {
			if !strings.Contains(neigh, a+" dev eth0 lladdr "+mac) {
				t.Errorf("move %d to %s: the peer does not have %s at %s:\n%s", i+1, to.Name, a, mac, neigh)
			}
		}
		all.AwaitEntries(t, "blue")
	}
	at.Engine.Must(t, "rm", "-f", at.Name)
	peer.Engine.Must(t, "rm", "-f", peer.Name)
}

func TestOverlayAddressMovesBetweenHosts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "three engines; in make test-all, see TestHostsOfTwoReleasesInteroperate")
	all := harness.NewMembers(t, 3)
	all.Join(t)
	all.Network(t, "blue")
	checkAddressMoves(t, all)
	all.End(t)
}
