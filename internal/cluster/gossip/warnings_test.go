package gossip

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

func TestExpiredWarningsMakeRoomForNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Gossip{warnings: map[string]*warning{}}
		for i := range maxWarnings {
			g.warn(cluster.Warning{Peer: fmt.Sprintf("old %d", i), Reason: "wrong"})
		}
		g.warn(cluster.Warning{Peer: "new", Reason: "wrong"})
		if g.warnings["new"] != nil {
			t.Error("there is no bound")
		}
		time.Sleep(warningAge + time.Second)
		g.warn(cluster.Warning{Peer: "new", Reason: "wrong"})
		if g.warnings["new"] == nil || len(g.warnings) != 1 {
			t.Errorf("%d warnings of before keep a new one out", len(g.warnings))
		}
	})
}

// Each configured peer that is not a member is shown with a reason, until it joins.
func TestMissingPeerHasWarningUntilItJoins(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		late, dead := w.host(1), w.addr().String()
		other := w.host(2)
		other.Keys = [][]byte{testKey(2)}
		w.run(t, other)
		c := w.host(0, late.Bind.String(), dead, other.Bind.String(), "no.such.name.invalid")
		c.Keys = [][]byte{testKey(1)}
		late.Keys = c.Keys
		x := w.run(t, c)
		reason := func(peer string) string {
			for _, tr := range x.Warnings() {
				if tr.Peer == peer && !tr.Since.IsZero() {
					return tr.Reason
				}
			}
			return ""
		}
		within(t, 20*time.Second, "each has its reason", func() bool {
			return strings.Contains(reason(dead), "does not answer at "+dead+":7947") && strings.Contains(reason(late.Bind.String()), "does not answer") &&
				strings.Contains(reason(other.Bind.String()), "password") && strings.Contains(reason("no.such.name.invalid"), "looked up")
		})
		why := x.Stranger(other.Bind.String())
		if !strings.Contains(why, "password") || !strings.Contains(why, "SECRET") || !strings.Contains(why, "weft secret use") {
			t.Errorf("a host with another password is missing: %q", why)
		}
		if why := x.Stranger(dead); why != "" {
			t.Errorf("a dead host is a stranger: %q", why)
		}
		w.run(t, late)
		within(t, 20*time.Second, "what is mended is gone", func() bool { return reason(late.Bind.String()) == "" })
		if reason(dead) == "" {
			t.Error("what is not mended is gone")
		}
	})
}

func TestPasswordWarningEndsWhenHostJoins(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		first := w.host(0)
		first.Keys = [][]byte{testKey(1)}
		x := w.run(t, first)
		warns := func() bool { return slices.ContainsFunc(x.Warnings(), IsWrongPassword) }
		second := w.host(1, first.Bind.String())
		second.Keys = [][]byte{testKey(2)}
		mistyped := w.run(t, second)
		within(t, 10*time.Second, "it warns", warns)
		mistyped.stop()
		second.Keys = first.Keys
		w.run(t, second)
		within(t, 10*time.Second, "the host joins", x.joined)
		if warns() {
			t.Errorf("warnings: %v", x.Warnings())
		}
		x.warn(cluster.Warning{Peer: second.Bind.String(), Reason: otherPassword})
		within(t, 10*time.Second, "a member's reply ends the warning too", func() bool { return !warns() })
	})
}
