package gossip

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// storedCluster is three hosts with records. Host n has the endpoint n on network 5.
type storedCluster struct {
	t       *testing.T
	w       *wires
	hosts   []*node
	configs []Config
}

func newStoredCluster(t *testing.T, w *wires) *storedCluster {
	t.Helper()
	s := &storedCluster{t: t, w: w}
	s.hosts = w.cluster(t, 3, func(c *Config) {
		c.Store = openStore(t)
		c.Answer = func(_ context.Context, _ string, request []byte) []byte { return request }
		s.configs = append(s.configs, *c)
	})
	for n, x := range s.hosts {
		x.set(5, n)
	}
	s.wantAllAdmitted()
	return s
}

// boot starts a host again, with nothing but its records.
func (s *storedCluster) boot(n int) {
	s.hosts[n].stop()
	c := s.configs[n]
	c.Table = cluster.NewTable(c.Table.Self, testGrace)
	s.hosts[n] = s.w.run(s.t, c)
	s.hosts[n].set(5, n)
}

// forget stops a host, and has others forget it.
func (s *storedCluster) forget(dead int, by ...int) {
	s.t.Helper()
	s.hosts[dead].stop()
	for _, n := range by {
		waittest.For(s.t, "the dead host is forgotten", func() error {
			_, err := s.hosts[n].Forget(s.t.Context(), s.hosts[dead].name)
			return err
		})
	}
}

// forgottenIndex is the host that the others forget.
const forgottenIndex = 2

func (s *storedCluster) rejoin() {
	s.t.Helper()
	if err := s.hosts[forgottenIndex].Rejoin(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// forgottenBy returns the IDs of the hosts that have told x that it is out.
func (x *node) forgottenBy() (ids []string) {
	for _, t := range x.Warnings() {
		if t.Forgotten {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// wantOut checks that the forgotten host does not get into the tables of others during several full exchanges, and knows that.
func (s *storedCluster) wantOut(by ...int) {
	s.t.Helper()
	var ids []string
	for _, n := range by {
		ids = append(ids, s.hosts[n].id)
	}
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		for _, n := range by {
			if s.hosts[n].table.Knows(s.hosts[forgottenIndex].id) {
				s.t.Fatalf("host %d knows the forgotten host %d", n, forgottenIndex)
			}
		}
	}
	if got := s.hosts[forgottenIndex].forgottenBy(); !slices.Equal(got, ids) {
		s.t.Fatalf("host %d is forgotten by %v, want %v", forgottenIndex, got, ids)
	}
}

// wantAllAdmitted waits until all hosts see and have saved each other, and no record keeps a host out.
func (s *storedCluster) wantAllAdmitted() {
	s.t.Helper()
	for _, x := range s.hosts {
		waittest.For(s.t, x.name+" is an ordinary member", func() error {
			for n, other := range s.hosts {
				if other != x && !x.sees(5, other, n) {
					return fmt.Errorf("it does not see %s", other.name)
				}
			}
			peers, _ := x.store.List(s.t.Context(), peerPrefix)
			forgotten, err := x.store.List(s.t.Context(), forgottenPrefix)
			if by := x.forgottenBy(); len(peers) != 2 || len(forgotten) > 0 || len(by) > 0 {
				return fmt.Errorf("%d saved peers, %d forgotten hosts, forgotten by %v", len(peers), len(forgotten), by)
			}
			return err
		})
	}
}

func TestForgottenHostStaysOutUntilItRejoins(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := newStoredCluster(t, w)
		for range 2 { // The first return must not admit the host for good.
			s.forget(2, 0, 1)
			s.boot(2)
			s.wantOut(0, 1)
			names, missing, _ := s.hosts[2].Hosts()
			if len(names) > 0 || len(missing) != 2 || !strings.Contains(s.hosts[2].Stranger("host-0"), "weft cluster join") {
				t.Errorf("the forgotten host expects answers from %v, and misses %v", names, missing)
			}
			for n := range s.hosts {
				s.boot(n)
			}
			s.wantOut(0, 1)
			s.rejoin()
			s.wantAllAdmitted()
		}
	})
}

func TestForgottenHostIsNotLearnedFromMemberThatAdmitsIt(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := newStoredCluster(t, w)
		s.forget(2, 0)
		s.boot(2)
		s.wantOut(0)
		if !s.hosts[1].sees(5, s.hosts[2], 2) || !s.hosts[0].sees(5, s.hosts[1], 1) {
			t.Error("the host that has forgotten nobody has lost a member")
		}
		s.boot(0)
		s.wantOut(0)
	})
}

func TestHostThatWasOffDuringRejoinAdmitsForgottenHost(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := newStoredCluster(t, w)
		s.forget(2, 0, 1)
		s.hosts[1].stop()
		s.boot(2)
		s.wantOut(0)
		s.rejoin()
		s.boot(2)
		s.boot(1)
		s.wantAllAdmitted()
	})
}

// A host from a backup has a lower count than the one with which it was forgotten.
func TestForgottenHostFromBackupStaysOutAndCanRejoin(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := newStoredCluster(t, w)
		s.forget(2, 0, 1)
		s.boot(2)
		s.wantOut(0, 1)
		s.rejoin()
		s.wantAllAdmitted()
		s.hosts[2].stop()
		s.boot(0) // Only its record has the count now.
		waittest.Until(t, "the dead host is missing", func() bool {
			_, missing, _ := s.hosts[0].Hosts()
			return slices.Contains(missing, "host-2")
		})
		s.forget(2, 0, 1)
		s.boot(2)
		s.wantOut(0, 1)
		if err := s.configs[2].Store.Delete(t.Context(), rejoinsKey); err != nil {
			t.Fatal(err)
		}
		s.boot(2)
		s.wantOut(0, 1)
		s.rejoin()
		s.wantAllAdmitted()
	})
}

// During a partition, each side has forgotten the other. Only a seed still connects them.
func TestRejoinClearsOwnListOfForgottenHosts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := newStoredCluster(t, w)
		s.forget(2, 0, 1)
		s.hosts[0].stop()
		s.hosts[1].stop()
		s.boot(2)
		s.forget(0, 2)
		s.forget(1, 2)
		s.rejoin()
		if list := s.hosts[2].exclusions(); len(list) != 2 {
			t.Fatalf("no host has answered, and the list is %v", list)
		}
		s.boot(0)
		s.boot(1)
		waittest.Until(t, "the host is a member again", func() bool {
			s.rejoin()
			return s.hosts[0].sees(5, s.hosts[2], 2) && s.hosts[1].sees(5, s.hosts[2], 2)
		})
		s.wantAllAdmitted()
	})
}

func TestSavedAdvertisementOfForgottenHostIsDropped(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := newStoredCluster(t, w)
		saved, _ := s.hosts[0].table.Advertisement("id-2", 5)
		s.forget(2, 0)
		s.boot(0)
		if err := s.hosts[0].table.Restore(cluster.Report{Advertisement: saved}); err != nil {
			t.Fatal(err)
		}
		within(t, 2*time.Second, "it is dropped", func() bool { return !s.hosts[0].table.Knows("id-2") })
	})
}

// These are the records and the message as the first release with forgotten hosts wrote them. Never change them.
func TestFirstFormatOfForgottenHostsIsUnderstood(t *testing.T) {
	t.Parallel()
	c := newWires().host(0)
	c.Store = openStore(t)
	err := errors.Join(
		c.Store.Set(t.Context(), "forgotten/id-1", []byte(`{"rejoins":2,"since":"2027-01-10T02:00:00Z"}`)),
		c.Store.Set(t.Context(), "peer/id-2", []byte(`{"addr":"192.0.2.3:7947","name":"host-2","seen":"2027-01-10T02:00:00Z","rejoins":4}`)),
		c.Store.Set(t.Context(), "rejoins", []byte(`{"rejoins":3}`)),
	)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ForgetSaved(t.Context(), c, "host-2"); err != nil {
		t.Fatal(err)
	}
	g, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := g.loadForgotten(t.Context()); err != nil {
		t.Fatal(err)
	}
	if len(g.forgotten) != 2 || g.forgotten["id-1"].Rejoins != 2 || g.forgotten["id-2"].Rejoins != 4 || g.rejoins != 3 {
		t.Errorf("forgotten hosts: %v; own count: %d", g.forgotten, g.rejoins)
	}
	sent := "\x02\x01b" + strings.Repeat("\x00", 24) + "\x04" + strings.Repeat("\x00", 6) + "\x00\x01\x01c\x00\x00\x00\x07"
	if m, err := decode([]byte(sent)); err != nil || !slices.Equal(m.Forgotten, []exclusion{{Host: "c", Rejoins: 7}}) {
		t.Errorf("message %+v, error %v", m, err)
	}
}

func TestOldestForgottenHostGoesAtTheLimit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		g, err := New(w.host(0))
		if err != nil {
			t.Fatal(err)
		}
		for n := range maxPeers + 1 {
			time.Sleep(time.Second)
			g.keepOutLocked(fmt.Sprint("dead-", n))
		}
		if len(g.forgotten) != maxPeers || g.isForgottenLocked("dead-0") {
			t.Errorf("%d hosts, the oldest among them: %t", len(g.forgotten), g.isForgottenLocked("dead-0"))
		}
	})
}
