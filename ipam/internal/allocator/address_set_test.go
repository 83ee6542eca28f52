package allocator

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// FuzzSet compares the set with a map. Each three bytes of the input are one call: the operation,
// and an offset from a base, so that chunks fill up.
func FuzzSet(f *testing.F) {
	f.Add(true, []byte{0, 0, 1, 0, 0, 2, 2, 0, 0, 1, 0, 1, 3, 0, 0})
	f.Add(false, []byte("\x04\x00\x00\x04\x04\x00\x02\x00\x00\x03\x03\xff\x01\x00\x07"))
	f.Add(false, []byte("\x04\x00\x00\x04\x04\x00\x04\x08\x00\x02\x00\x00\x01\x04\x00\x02\x00\x00"))
	f.Fuzz(func(t *testing.T, v4 bool, calls []byte) {
		base := netip.MustParseAddr("fd00::ffff:ffff:ffff:f000") // offsets from this base carry into the upper 64 bits
		if v4 {
			base = netip.MustParseAddr("10.255.240.0")
		}
		at := func(n uint16) netip.Addr {
			i := index(base)
			if i.lo+uint64(n) < i.lo {
				i.hi++
			}
			i.lo += uint64(n)
			return i.addr(v4)
		}
		const span = 1<<13 - 1
		var s set
		var from, to netip.Addr // the addresses of the last two calls
		model := map[netip.Addr]bool{}
		for ; len(calls) >= 3; calls = calls[3:] {
			n := binary.BigEndian.Uint16(calls[1:]) & span
			a := at(n)
			from, to = to, a
			switch calls[0] % 6 {
			case 0:
				if got := s.add(a); got == model[a] {
					t.Fatalf("add %s: %v", a, got)
				}
				model[a] = true
			case 1:
				if got := s.remove(a); got != model[a] {
					t.Fatalf("remove %s: %v", a, got)
				}
				delete(model, a)
			case 2, 3:
				last := at(span)
				if calls[0]%6 == 3 {
					last = at(min(n+3, span))
				}
				got, ok := s.next(a, last)
				want := a
				for model[want] && want.Less(last) {
					want = want.Next()
				}
				if ok == model[want] || ok && got != want {
					t.Fatalf("next from %s to %s: %s %v, want %s", a, last, got, ok, want)
				}
			case 4: // add a whole chunk at once, because random input would never fill one
				for i := range uint16(chunkLen) {
					b := at((n&^(chunkLen-1) + i) & span)
					s.add(b)
					model[b] = true
				}
			case 5:
				c := s.clone()
				s.remove(a)
				if c.has(a) != model[a] {
					t.Fatalf("a clone changed with its original")
				}
				s = c
			}
			if s.has(a) != model[a] || s.len() != uint64(len(model)) {
				t.Fatalf("has %s: %v, %d addresses, want %d", a, s.has(a), s.len(), len(model))
			}
		}
		var within uint64
		for a := range model {
			if from.IsValid() && !a.Less(from) && !to.Less(a) {
				within++
			}
		}
		if from.IsValid() && s.within(from, to) != within {
			t.Fatalf("within %s to %s: %d, want %d", from, to, s.within(from, to), within)
		}
	})
}

func TestSetNextWorksAtEndsOfAddressSpace(t *testing.T) {
	for _, p := range []string{"255.255.255.0/24", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ff00/120", "0.0.0.0/24", "::/120"} {
		prefix := netip.MustParsePrefix(p)
		first, last := prefix.Addr(), prefix.Addr()
		for prefix.Contains(last.Next()) {
			last = last.Next()
		}
		var s set
		for want := first; ; want = want.Next() {
			got, ok := s.next(first, last)
			if !ok || got != want {
				t.Fatalf("%s: next is %s %v, want %s", p, got, ok, want)
			}
			s.add(got)
			if want == last {
				break
			}
		}
		if got, ok := s.next(first, last); ok {
			t.Errorf("%s: %s although all are taken", p, got)
		}
	}
}

// Free addresses take no memory, whatever the pool's size.
func TestSetUsesNoMemoryForFreeAddresses(t *testing.T) {
	var s set
	for i := range 1 << 16 {
		var b [4]byte
		binary.BigEndian.PutUint32(b[:], uint32(i)+10<<24)
		s.add(netip.AddrFrom4(b))
	}
	if d := cmp.Diff([]int{64, 1}, []int{len(s.bits.chunks), len(s.bits.full.chunks)}); d != "" {
		t.Errorf("chunks for a /16 (-want +got):\n%s", d)
	}
	for i := range 1 << 16 {
		var b [4]byte
		binary.BigEndian.PutUint32(b[:], uint32(i)+10<<24)
		s.remove(netip.AddrFrom4(b))
	}
	if len(s.bits.chunks) != 0 || len(s.bits.full.chunks) != 0 {
		t.Errorf("%d and %d chunks left in an empty set", len(s.bits.chunks), len(s.bits.full.chunks))
	}
}

// BenchmarkNext measures the search for a free address in a set with a million taken ones.
func BenchmarkNext(b *testing.B) {
	var s set
	for i := range uint32(1_000_000) {
		var a [4]byte
		binary.BigEndian.PutUint32(a[:], 10<<24+i)
		s.add(netip.AddrFrom4(a))
	}
	first, last := netip.MustParseAddr("10.0.0.0"), netip.MustParseAddr("10.255.255.255")
	for b.Loop() {
		if _, ok := s.next(first, last); !ok {
			b.Fatal("full")
		}
	}
}
