package overlay

import (
	"context"
	"strings"
	"testing"
)

func TestSettingsAreIgnoredAfterLeaveUntilTheyChange(t *testing.T) {
	t.Parallel()
	peers := []string{"192.0.2.2"}
	for _, settings := range []JoinConfig{{Peers: peers}, {Peers: peers, Keys: [][]byte{keyOf("old")}}} {
		b := newFakeHost(t)
		b.start(settings)
		if _, err := b.c.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.start(settings)
		if j := b.c.join; len(j.Keys)+len(j.Peers) > 0 {
			t.Errorf("after a restart: %s", j)
		}
		b.start(JoinConfig{})
		b.start(settings)
		if j := b.c.join; j.String() != settings.String() {
			t.Errorf("after joining again: %s, want %s", j, settings)
		}
	}
}

// departingTransport calls a function in place of the departure.
type departingTransport struct {
	Transport
	membership
	depart func()
}

func (d departingTransport) Leave(context.Context) []string {
	d.depart()
	return nil
}

func TestCrashBeforeDepartureKeepsTheKey(t *testing.T) {
	t.Parallel()
	b := newFakeHost(t)
	c := b.c
	if _, err := c.Token(t.Context(), 7947); err != nil {
		t.Fatal(err)
	}
	c.transport = departingTransport{depart: func() {
		c.transport = nil
		b.start(JoinConfig{})
	}}
	if _, err := c.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !b.c.Clustered() {
		t.Error("the next process cannot repeat the departure")
	}
}

func TestRejoinWithoutClusterAsksForToken(t *testing.T) {
	t.Parallel()
	c := newFakeHost(t).c
	if _, err := c.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.Rejoin(t.Context()); err == nil || !strings.Contains(err.Error(), "in no cluster") {
		t.Errorf("got %v", err)
	}
}
