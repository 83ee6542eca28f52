package allocator

import (
	"net/netip"
	"testing"
	"time"
)

// If two addresses were released together, neither is treated as the address of a single restarting container, even
// when the first release has just become too old to count.
func TestAddressesReleasedTogetherExpireTogether(t *testing.T) {
	start := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	addr := func(s string) netip.Addr { return netip.MustParseAddr(s) }
	for after, want := range map[time.Duration]string{
		restartTime - time.Second:   "10.0.0.2",
		restartTime + time.Second/2: "10.0.0.2",
		restartTime + time.Minute:   "10.0.0.1",
	} {
		al := New(Lowest, start.Add(-time.Hour))
		for _, s := range []string{"10.0.0.2", "10.0.0.3"} {
			al.Take(addr(s))
		}
		al.Return(addr("10.0.0.2"), "", start)
		al.Return(addr("10.0.0.3"), "", start.Add(time.Second))
		search := Search{First: addr("10.0.0.1"), Last: addr("10.0.0.9"), Skip: func(netip.Addr) bool { return false }, Again: true}
		if got, _ := al.Next(search, start.Add(after)); got != addr(want) {
			t.Errorf("after %v the next is %s, want %s", after, got, want)
		}
	}
}
