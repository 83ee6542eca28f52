package allocator

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Binding is a name that keeps an address, whether a container of that name runs or not.
type Binding struct {
	Name     string
	Address  netip.Addr
	Released time.Time // when the address was released; zero while it is taken
	// Rev is the revision of the binding's record; 0 if there is none or it is unknown.
	Rev uint64
}

// maxNames limits the number of bindings: the engine makes up a new name for every
// container that is given none.
const maxNames = 4096

// numbered is the prefix of names that stand for an address. Container names have no spaces.
const numbered = "--ip "

// Number returns the pseudo-name that keeps an address which a container without a known name requested with --ip.
func Number(a netip.Addr) string { return numbered + a.String() }

// IsNumber reports whether a name is one that [Number] returns.
func IsNumber(name string) bool { return strings.HasPrefix(name, numbered) }

// Qualified returns the name under which a container keeps a further address of a subnet. An address tells such names
// apart.
func Qualified(name string, a netip.Addr) string { return name + " at " + a.String() }

// Unqualified returns the container's name in a result of [Qualified], and any other name as it is.
func Unqualified(name string) string {
	name, _, _ = strings.Cut(name, " at ")
	return name
}

// BindingsOf returns the bindings in effect for a container's name, qualified or not.
func (b *Allocator) BindingsOf(name string) (list []Binding) {
	for _, n := range b.byName {
		if Unqualified(n.Name) == name {
			list = append(list, *n)
		}
	}
	return list
}

// ReservedFor returns the name that an address is reserved for, or "".
func (b *Allocator) ReservedFor(a netip.Addr) string { return b.owners[a] }

// Reserved returns the reserved addresses.
func (b *Allocator) Reserved() []netip.Addr { return slices.Collect(maps.Keys(b.owners)) }

// Named returns the binding of a name, or the zero Binding.
func (b *Allocator) Named(name string) Binding { return value(b.byName[name]) }

// At returns the binding of an address, or the zero Binding.
func (b *Allocator) At(a netip.Addr) Binding { return value(b.byAddr[a]) }

func value(n *Binding) Binding {
	if n == nil {
		return Binding{}
	}
	return *n
}

// Bindings returns all bindings. If other hosts keep several addresses for one name, [Book.Named] returns the binding
// that is in effect.
func (b *Allocator) Bindings() []Binding {
	out := make([]Binding, 0, len(b.byAddr))
	for _, n := range b.byAddr {
		out = append(out, *n)
	}
	return out
}

// Rule replaces the pool's rules. It returns the bindings that the new reservations displace.
func (b *Allocator) Rule(r Rules) (lost []Binding) {
	for a := range b.owners {
		delete(b.owners, a)
		b.unhold(a)
	}
	b.rules = r
	for name, a := range r.Reserved {
		lost = append(lost, b.Unbind(a)...)
		if n := b.byName[name]; n != nil {
			lost = append(lost, b.Unbind(n.Address)...)
		}
		b.owners[a] = name
		b.holdBack(a)
	}
	return lost
}

// AddressFor returns the address that is reserved for or bound to a name. reserved means that the user configured it,
// second that another container of that name already has it.
func (b *Allocator) AddressFor(name string) (a netip.Addr, reserved, second bool) {
	a, reserved = b.rules.Reserved[name]
	if !reserved {
		a = b.Named(name).Address
	}
	return a, reserved, a.IsValid() && b.taken.has(a) && !b.doubtful.has(a)
}

// Binds reports whether assigning an address to a name creates a binding.
func (b *Allocator) Binds(name string, a netip.Addr) bool {
	_, reserved := b.rules.Reserved[name]
	return name != "" && !reserved && b.owners[a] == "" && b.rules.Keep != 0
}

// Bind notes that a taken address was given to a name, or to a container without a name, and stops holding it back. rev
// is the revision of the record, if known. news means that the binding has yet to be written.
func (b *Allocator) Bind(name string, a netip.Addr, rev uint64) (lost []Binding, news bool) {
	b.EndHold(a)
	if n := b.byAddr[a]; n != nil && n.Name != name {
		lost = append(lost, b.unbind(n))
	}
	if !b.Binds(name, a) {
		return lost, false
	}
	n := b.byName[name]
	if n == nil {
		n = &Binding{Name: name}
		b.byName[name] = n
	}
	if n.Address != a {
		delete(b.byAddr, n.Address)
		b.EndHold(n.Address)
		n.Rev = 0
	}
	news = n.Rev == 0
	n.Address, n.Released = a, time.Time{}
	if rev != 0 {
		n.Rev = rev
	}
	b.byAddr[a] = n
	return lost, news
}

// AdoptBinding adopts a binding from disk or from another host, or removes the address's binding if n has no name. If a
// name has two addresses, the newer binding is in effect. The other address is held back until the pool needs it, like
// any binding.
func (b *Allocator) AdoptBinding(a netip.Addr, n Binding) {
	if had := b.byAddr[a]; had != nil {
		b.unbind(had)
	}
	if n.Name == "" || b.owners[a] != "" {
		return
	}
	n.Address = a
	b.byAddr[a] = &n
	if o := b.byName[n.Name]; o == nil || o.Rev < n.Rev {
		b.byName[n.Name] = &n
	}
	if !b.taken.has(a) {
		b.holdBackIn(&b.bound, release{a, n.Released})
	}
}

// Wrote notes the revision at which a binding was written, or 0 if it was not, and reports whether
// the binding is still the same.
func (b *Allocator) Wrote(was Binding, rev uint64) (same bool) {
	n := b.byName[was.Name]
	if n == nil {
		return false
	}
	same = n.Address == was.Address && n.Released.Equal(was.Released)
	if !same {
		rev = 0
	}
	n.Rev = rev
	return same
}

// unbind removes a binding.
func (b *Allocator) unbind(n *Binding) Binding {
	if b.byName[n.Name] == n {
		delete(b.byName, n.Name)
	}
	if b.byAddr[n.Address] == n {
		delete(b.byAddr, n.Address)
	}
	return *n
}

// Unbind stops holding an address back, and removes and returns its binding, if any.
func (b *Allocator) Unbind(a netip.Addr) (lost []Binding) {
	if n := b.byAddr[a]; n != nil {
		lost = append(lost, b.unbind(n))
	}
	b.EndHold(a)
	return lost
}

// maxExpired limits the number of bindings that one call ends: in a shared space, each takes two
// requests to the cluster.
const maxExpired = 16

// Expire frees the addresses whose quarantine or keep time is over, and returns the bindings that this ends.
func (b *Allocator) Expire(now time.Time) (lost []Binding) {
	for {
		r, ok := b.front(&b.quarantined)
		if !ok || now.Sub(r.at) < b.rules.quarantine() {
			break
		}
		b.EndHold(r.addr)
	}
	for b.rules.Keep >= 0 && len(lost) < maxExpired {
		r, ok := b.front(&b.bound)
		if !ok || now.Sub(r.at) < b.rules.Keep {
			break
		}
		lost = append(lost, b.Unbind(r.addr)...)
	}
	return lost
}

// Oldest frees the held-back address that was released first, for when no other may be chosen. It returns the binding
// that this ends, if there is one. Addresses that containers request with --ip go last: those containers would not
// start without them.
func (b *Allocator) Oldest(s Search) (a netip.Addr, lost []Binding, ok bool) {
	var at time.Time
	asked := false
	for addr, t := range b.since {
		// An address that is being written for its name is already taken.
		if addr.Less(s.First) || s.Last.Less(addr) || b.taken.has(addr) || s.Skip(addr) {
			continue
		}
		by := IsNumber(b.At(addr).Name)
		if !ok || asked && !by || asked == by && (t.Before(at) || t.Equal(at) && addr.Less(a)) {
			a, at, asked, ok = addr, t, by, true
		}
	}
	if !ok {
		return a, nil, false
	}
	return a, b.Unbind(a), true
}

// BoundToGeneratedName reports whether an address is not taken, and bound to a generated name.
func (b *Allocator) BoundToGeneratedName(a netip.Addr) bool {
	return b.IsGenerated != nil && !b.taken.has(a) && b.IsGenerated(Unqualified(b.At(a).Name))
}

// OldestGenerated is like [Book.Oldest], but frees only an address that is bound to a generated name.
func (b *Allocator) OldestGenerated(s Search) (a netip.Addr, lost []Binding, ok bool) {
	skip := s.Skip
	s.Skip = func(a netip.Addr) bool { return !b.BoundToGeneratedName(a) || skip(a) }
	return b.Oldest(s)
}

// trim ends the oldest bindings if there are too many, first those of generated names.
func (b *Allocator) trim() (lost []Binding) {
	for len(b.byName) > maxNames {
		r, ok := b.front(&b.bound)
		if !ok {
			break
		}
		at := slices.IndexFunc(b.bound, func(r release) bool { return b.since[r.addr].Equal(r.at) && b.BoundToGeneratedName(r.addr) })
		if at >= 0 {
			r = b.bound[at]
		}
		lost = append(lost, b.Unbind(r.addr)...)
	}
	return lost
}
