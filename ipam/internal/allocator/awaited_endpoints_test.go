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
	al := New(Lowest, start)
	al.Take(a)
	al.Await(a, start, "web")
	if len(al.Overdue(late.Add(-1))) > 0 || len(al.Overdue(late)) != 1 || len(al.Awaited("db")) > 0 || len(al.Awaited("web")) != 1 {
		t.Errorf("due %v, of db %v", al.Overdue(late), al.Awaited("db"))
	}
	if al.NoteCheck(a, start, true, late) || !al.NoteCheck(a, start, true, late) {
		t.Error("want two checks")
	}
	al.NoteCheck(a, start, false, late)
	if !al.Since(a).IsZero() {
		t.Error("still awaited with an endpoint")
	}
	al.Await(a, start, "")
	al.Assign(a, start)
	al.Free(a)
	if al.NoteCheck(a, start, true, late) || len(al.Stale(late.Add(StrandedAfter))) > 0 {
		t.Error("a free address waits for an endpoint")
	}
}
