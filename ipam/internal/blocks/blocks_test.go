package blocks

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"go4.org/netipx"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

func single(s string) netipx.IPRange { return netipx.IPRangeFrom(addr(s), addr(s)) }

func (m Map) text() string {
	var all []string
	for n, b := range m.Blocks {
		all = append(all, fmt.Sprintf("%s-%s %s%d", b.From, m.end(n), b.Host, b.Version))
	}
	return strings.Join(all, ", ")
}

// must returns a function that returns its map, and fails the test on an error or an invalid map.
func must(t *testing.T) func(Map, error) Map {
	t.Helper()
	return func(m Map, err error) Map {
		t.Helper()
		if err == nil {
			err = m.Check()
		}
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
}

func TestGiveTransfersOnlyOwnedAddresses(t *testing.T) {
	t.Parallel()
	ok := must(t)
	m := New("o", netip.MustParsePrefix("10.0.0.0/28"), nil, "a", "alpha")
	m = ok(m.Give("a", "b", "beta", single("10.0.0.5")))
	if got, want := m.text(), "10.0.0.1-10.0.0.4 a1, 10.0.0.5-10.0.0.5 b2, 10.0.0.6-10.0.0.14 a1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	_, err := m.Give("a", "c", "gamma", netipx.IPRangeFrom(addr("10.0.0.4"), addr("10.0.0.6")))
	if err == nil || !strings.Contains(err.Error(), "belongs to host beta") {
		t.Errorf("a gives what is b's: %v", err)
	}
	if _, err := m.Give("a", "c", "gamma", single("10.0.0.15")); err == nil {
		t.Error("a gives the broadcast address")
	}
	// Adjacent blocks of one owner are merged.
	m = ok(m.Give("b", "a", "alpha", single("10.0.0.5")))
	m = ok(m.Give("a", "b", "beta", single("10.0.0.14")))
	if got, want := m.text(), "10.0.0.1-10.0.0.13 a3, 10.0.0.14-10.0.0.14 b2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSpareReturnsUpperHalfOfLargestGap(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		subnet string
		used   string
		most   uint64
		want   string
	}{
		{"10.0.0.0/28", "", 4, "10.0.0.11-10.0.0.14"},
		{"10.0.0.0/28", "", 100, "10.0.0.8-10.0.0.14"},
		{"10.0.0.0/28", "10.0.0.14 10.0.0.1", 4, "10.0.0.10-10.0.0.13"},
		{"10.0.0.0/30", "10.0.0.1", 4, "10.0.0.2-10.0.0.2"},
		{"10.0.0.0/30", "10.0.0.2 10.0.0.1", 4, ""},
		{"fd00::/64", "fd00::1", 1 << 16, "fd00::ffff:ffff:ffff:0-fd00::ffff:ffff:ffff:ffff"},
		{"fd00::/64", "fd00::1", math.MaxUint64, "fd00::8000:0:0:1-fd00::ffff:ffff:ffff:ffff"},
		{"10.44.0.0/16", "", 1024, "10.44.252.1-10.44.255.254"},
		{"10.44.0.0/16", "", 255, "10.44.255.0-10.44.255.254"},
		{"fd00::/16", "fd00::1", 2, "fd00:ffff:ffff:ffff:ffff:ffff:ffff:fffe-fd00:ffff:ffff:ffff:ffff:ffff:ffff:ffff"},
	} {
		p := netip.MustParsePrefix(tt.subnet)
		var used []netip.Addr
		for s := range strings.FieldsSeq(tt.used) {
			used = append(used, addr(s))
		}
		got := ""
		if r, ok := New("o", p, nil, "a", "a").Spare("a", netipx.RangeOfPrefix(p), used, tt.most); ok {
			got = r.String()
		}
		if got != tt.want {
			t.Errorf("%s without %s, %d: got %s, want %s", tt.subnet, tt.used, tt.most, got, tt.want)
		}
	}
}

// Merge rejects an invalid origin, so that a host cannot make other hosts advertise one.
func TestMergeRejectsInvalidOrigin(t *testing.T) {
	t.Parallel()
	for _, origin := range []string{"", "a/b", "a b", "ä", strings.Repeat("a", 65)} {
		m := New(origin, netip.MustParsePrefix("10.0.0.0/16"), nil, "a", "alpha")
		if _, err := (Map{}).Merge(m); err == nil {
			t.Errorf("origin %q is accepted", origin)
		}
	}
}

// No received message may produce a block map that the host could not read back.
func TestMergeRejectsInvalidMaps(t *testing.T) {
	t.Parallel()
	mine := New("o", netip.MustParsePrefix("10.0.0.0/16"), nil, "a", "alpha")
	change := func(f func(*Map)) Map {
		m := New("o", netip.MustParsePrefix("10.0.0.0/16"), nil, "a", "alpha")
		f(&m)
		return m
	}
	crowd := func(first int, host string) Map {
		return change(func(m *Map) {
			for n := range maxMerged - 1 {
				from := netip.AddrFrom4([4]byte{10, 0, byte(n / 60), byte(n%60*4 + first)})
				m.Blocks = append(m.Blocks, Block{from, host + string(rune('a'+n%2)), uint64(2 + n%2)})
			}
		})
	}
	for name, m := range map[string]Map{
		"empty":            {},
		"other space":      change(func(m *Map) { m.Origin = "p" }),
		"other subnet":     New("o", netip.MustParsePrefix("10.0.0.0/17"), nil, "a", "alpha"),
		"no blocks":        change(func(m *Map) { m.Blocks = nil }),
		"late start":       change(func(m *Map) { m.Blocks[0].From = addr("10.0.0.2") }),
		"end of time":      change(func(m *Map) { m.Blocks[0].Version = math.MaxUint64 }),
		"far ahead":        change(func(m *Map) { m.Blocks[0].Version = maxVersion }),
		"order":            change(func(m *Map) { m.Blocks = append(m.Blocks, m.Blocks[0]) }),
		"foreign address":  change(func(m *Map) { m.Blocks = append(m.Blocks, Block{addr("fd00::1"), "b", 2}) }),
		"control sequence": change(func(m *Map) { m.Names["a"] = "\x1b[2J" }),
		"long ID":          change(func(m *Map) { m.Blocks[0].Host = strings.Repeat("a", 256) }),
		"many options":     change(func(m *Map) { m.Config.Options = map[string]string{"a": strings.Repeat("a", maxOptions)} }),
	} {
		if got, err := mine.Merge(m); err == nil {
			t.Errorf("%s: accepted as %s", name, got.text())
		}
	}
	if _, err := mine.Merge(change(func(m *Map) { m.Origin = "p" })); !errors.Is(err, ErrOther) {
		t.Errorf("another space: %v", err)
	}
	// Two valid maps can have too many blocks when they are merged.
	both, err := crowd(1+1, "b").Merge(crowd(1+2, "c"))
	if err == nil && both.Check() != nil {
		t.Error("the sum of two maps is damaged")
	}
	if err == nil {
		t.Errorf("accepted %d blocks", len(both.Blocks))
	}
}

// A block between an address and the same address with an IPv6 zone would be empty.
func TestMergeRejectsAddressesWithZone(t *testing.T) {
	t.Parallel()
	mine := New("o", netip.MustParsePrefix("fd00::/64"), nil, "a", "alpha")
	m := mine
	m.Blocks = append(slices.Clip(m.Blocks), Block{addr("fd00::5"), "a", 2}, Block{addr("fd00::5%x"), "b", 2})
	if got, err := mine.Merge(m); err == nil {
		t.Errorf("accepted blocks %s", got.text())
	}
	m = mine
	m.Config.Gateway = addr("fd00::5%x")
	if _, err := mine.Merge(m); err == nil {
		t.Error("accepted a gateway with a zone")
	}
}

// If two hosts choose a gateway at once, all hosts keep the same one, in any order of messages.
func TestConcurrentGatewayChoicesConverge(t *testing.T) {
	t.Parallel()
	none := PoolConfig{Revision: 1}
	low, high := PoolConfig{1, nil, addr("10.0.0.1")}, PoolConfig{1, nil, addr("10.0.0.9")}
	for _, tt := range []struct {
		t, o PoolConfig
		want bool
	}{{low, high, true}, {high, low, false}, {none, low, false}, {low, none, true}, {none, none, false}, {PoolConfig{Revision: 2}, low, true}} {
		if got := tt.t.newer(tt.o); got != tt.want {
			t.Errorf("%+v replaces %+v: %v", tt.t, tt.o, got)
		}
	}
}

// Transfers of single addresses do not use up a subnet, and their number is bounded.
func TestSingleAddressBlocksAreLimitedAndReturned(t *testing.T) {
	t.Parallel()
	m := New("o", netip.MustParsePrefix("fd00::/64"), nil, "a", "alpha")
	var err error
	n := 0
	for a := addr("fd00::10"); err == nil; a = a.Next().Next() {
		if m, err = m.Give("a", "b", "beta", netipx.IPRangeFrom(a, a)); err == nil {
			n++
		}
	}
	if n < 200 || len(m.Blocks) > MaxBlocks || !strings.Contains(err.Error(), "divided into") {
		t.Errorf("%d single addresses, %d blocks: %v", n, len(m.Blocks), err)
	}
	if all := Size(m.Of("b")); all != uint64(n) {
		t.Errorf("%d requests took %d addresses", n, all)
	}
	used := addr("fd00::12")
	m = m.Return("b", func(a netip.Addr) bool { return a == used })
	if Size(m.Of("b")) != 1 || m.Owner(used) != "b" {
		t.Errorf("b keeps %d addresses: %s", Size(m.Of("b")), m.text())
	}
	next, err := m.Give("a", "c", "gamma", single("fd00::ffff"))
	if err != nil || len(next.Blocks) > 5 {
		t.Errorf("blocks do not become one: %v, %d blocks", err, len(next.Blocks))
	}
}

func TestTakeOverWinsOverUnreportedTransfers(t *testing.T) {
	t.Parallel()
	ok := must(t)
	m := New("o", netip.MustParsePrefix("10.0.0.0/28"), nil, "a", "alpha")
	m = ok(m.Give("a", "b", "beta", netipx.IPRangeFrom(addr("10.0.0.8"), addr("10.0.0.14"))))
	// Host b transfers addresses without host a's knowledge, and then disappears.
	theirs := ok(m.Give("b", "a", "alpha", single("10.0.0.14")))
	theirs = ok(theirs.Give("b", "c", "gamma", single("10.0.0.13")))
	m = ok(m.TakeOver(map[string]bool{"b": true}, "a", "alpha"), nil)
	for _, merged := range []Map{ok(m.Merge(theirs)), ok(theirs.Merge(m))} {
		if Size(merged.Of("a")) != 14 {
			t.Errorf("the taker has %s", merged.text())
		}
	}
}

func FuzzMerge(f *testing.F) {
	m := New("o", netip.MustParsePrefix("10.0.0.0/24"), map[string]string{"keep": "1h"}, "a", "alpha")
	for _, r := range []string{"10.0.0.7", "10.0.0.9", "10.0.0.254"} {
		m, _ = m.Give("a", "b", "beta", single(r))
	}
	seed, _ := json.Marshal(m)
	f.Add(seed)
	f.Add([]byte(`{"Origin":"o","Subnet":"10.0.0.0/24","Blocks":[{"From":"10.0.0.1","Version":1}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var o Map
		if json.Unmarshal(b, &o) != nil {
			return
		}
		for _, mine := range []Map{{}, m} {
			got, err := mine.Merge(o)
			if err != nil {
				continue
			}
			if err := got.Check(); err != nil {
				t.Fatalf("merged into %s: %v", got.text(), err)
			}
			again, err := got.Merge(o)
			if err != nil || again.text() != got.text() {
				t.Fatalf("merged again into %s, not %s: %v", again.text(), got.text(), err)
			}
			if got, err = got.Give("a", "c", "gamma", single("10.0.0.2")); err == nil && got.Check() != nil {
				t.Fatalf("a gift makes %s", got.text())
			}
		}
	})
}
