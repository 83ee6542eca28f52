package allocator

import "net/netip"

// Table is a map by address; the zero value is empty. A missing address has the zero V. Most pools
// are filled from the lowest address, so neighbors share an entry: with 200,000 addresses, that
// takes a third of the memory of a map.
type Table[V comparable] struct{ rows map[netip.Addr]*[rowLen]V }

const (
	rowBits = 4
	rowLen  = 1 << rowBits
)

// row returns the first address of the row that contains an address, and the address's index in that row.
func row(a netip.Addr) (first netip.Addr, at int) {
	p, _ := a.Prefix(a.BitLen() - rowBits) // the prefix length is always valid, so there is no error
	return p.Addr(), int(a.As16()[15] % rowLen)
}

// Get returns the value of an address.
func (t *Table[V]) Get(a netip.Addr) (v V) {
	first, at := row(a)
	if r := t.rows[first]; r != nil {
		v = r[at]
	}
	return v
}

// Set sets the value of an address. The zero V removes it.
func (t *Table[V]) Set(a netip.Addr, v V) {
	first, at := row(a)
	r := t.rows[first]
	if r == nil {
		if v == *new(V) {
			return
		}
		if t.rows == nil {
			t.rows = map[netip.Addr]*[rowLen]V{}
		}
		r = new([rowLen]V)
		t.rows[first] = r
	}
	r[at] = v
	if *r == *new([rowLen]V) {
		delete(t.rows, first)
	}
}

// Empty reports whether no address has a value.
func (t *Table[V]) Empty() bool { return len(t.rows) == 0 }

// All yields the addresses with a value, in no order.
func (t *Table[V]) All(yield func(netip.Addr, V) bool) {
	for a, r := range t.rows {
		for _, v := range r {
			if v != *new(V) && !yield(a, v) {
				return
			}
			a = a.Next()
		}
	}
}
