package allocator

import (
	"net/netip"
	"testing"
	"time"
)

// An address is freed after two checks in a row find no endpoint, unless it was released or its endpoint was created.
func TestAddressWithoutEndpointIsLostAfterTwoChecks(t *testing.T) {
	a, start := netip.MustParseAddr("10.0.0.5"), time.Now()
	late := start.Add(awaitTime)
	b := New(Lowest, start)
	b.Take(a)
	b.Await(a, start, "web")
	if len(b.Overdue(late.Add(-1))) > 0 || len(b.Overdue(late)) != 1 || len(b.Awaited("db")) > 0 || len(b.Awaited("web")) != 1 {
		t.Errorf("due %v, of db %v", b.Overdue(late), b.Awaited("db"))
	}
	if b.NoteCheck(a, start, true, late) || !b.NoteCheck(a, start, true, late) {
		t.Error("want two checks")
	}
	b.NoteCheck(a, start, false, late)
	if !b.Since(a).IsZero() {
		t.Error("still awaited with an endpoint")
	}
	b.Await(a, start, "")
	b.Assign(a, start)
	b.Free(a)
	if b.NoteCheck(a, start, true, late) || len(b.Stale(late.Add(StrandedAfter))) > 0 {
		t.Error("a free address waits for an endpoint")
	}
}
