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
func (al *Allocator) BindingsOf(name string) (list []Binding) {
	for _, n := range al.byName {
		if Unqualified(n.Name) == name {
			list = append(list, *n)
		}
	}
	return list
}

// ReservedFor returns the name that an address is reserved for, or "".
func (al *Allocator) ReservedFor(a netip.Addr) string { return al.owners[a] }

// Reserved returns the reserved addresses.
func (al *Allocator) Reserved() []netip.Addr { return slices.Collect(maps.Keys(al.owners)) }

// Named returns the binding of a name, or the zero Binding.
func (al *Allocator) Named(name string) Binding { return value(al.byName[name]) }

// At returns the binding of an address, or the zero Binding.
func (al *Allocator) At(a netip.Addr) Binding { return value(al.byAddr[a]) }

func value(n *Binding) Binding {
	if n == nil {
		return Binding{}
	}
	return *n
}

// Bindings returns all bindings. If other hosts keep several addresses for one name, [Allocator.Named] returns the
// binding that is in effect.
func (al *Allocator) Bindings() []Binding {
	out := make([]Binding, 0, len(al.byAddr))
	for _, n := range al.byAddr {
		out = append(out, *n)
	}
	return out
}

// Rule replaces the pool's rules. It returns the bindings that the new reservations displace.
func (al *Allocator) Rule(r Rules) (lost []Binding) {
	for a := range al.owners {
		delete(al.owners, a)
		al.unhold(a)
	}
	earlier := al.rules.Reserved
	al.rules = r
	for name, a := range r.Reserved {
		if earlier[name] != a {
			al.noteNewOwner(a)
		}
		lost = append(lost, al.Unbind(a)...)
		if n := al.byName[name]; n != nil {
			lost = append(lost, al.Unbind(n.Address)...)
		}
		al.owners[a] = name
		al.holdBack(a)
	}
	return lost
}

// AddressFor returns the address that is reserved for or bound to a name. reserved means that the user configured it,
// second that another container of that name already has it.
func (al *Allocator) AddressFor(name string) (a netip.Addr, reserved, second bool) {
	a, reserved = al.rules.Reserved[name]
	if !reserved {
		a = al.Named(name).Address
	}
	return a, reserved, a.IsValid() && al.taken.has(a) && !al.doubtful.has(a)
}

// Binds reports whether assigning an address to a name creates a binding.
func (al *Allocator) Binds(name string, a netip.Addr) bool {
	_, reserved := al.rules.Reserved[name]
	return name != "" && !reserved && al.owners[a] == "" && al.rules.Keep != 0
}

// Bind notes that a taken address was given to a name, or to a container without a name, and stops holding it back. rev
// is the revision of the record, if known. news means that the binding has yet to be written.
func (al *Allocator) Bind(name string, a netip.Addr, rev uint64) (lost []Binding, news bool) {
	al.EndHold(a)
	if n := al.byAddr[a]; n != nil && n.Name != name {
		lost = append(lost, al.unbind(n))
	}
	if !al.Binds(name, a) {
		return lost, false
	}
	n := al.byName[name]
	if n == nil {
		n = &Binding{Name: name}
		al.byName[name] = n
	}
	if n.Address != a {
		delete(al.byAddr, n.Address)
		al.EndHold(n.Address)
		n.Rev = 0
	}
	news = n.Rev == 0
	n.Address, n.Released = a, time.Time{}
	if rev != 0 {
		n.Rev = rev
	}
	al.byAddr[a] = n
	return lost, news
}

// AdoptBinding adopts a binding from disk or from another host, or removes the address's binding if n has no name. If a
// name has two addresses, the newer binding is in effect. The other address is held back until the pool needs it, like
// any binding.
func (al *Allocator) AdoptBinding(a netip.Addr, n Binding) {
	if had := al.byAddr[a]; had != nil {
		al.unbind(had)
	}
	if n.Name == "" || al.owners[a] != "" {
		return
	}
	n.Address = a
	al.byAddr[a] = &n
	if o := al.byName[n.Name]; o == nil || o.Rev < n.Rev {
		al.byName[n.Name] = &n
	}
	if !al.taken.has(a) {
		al.holdBackIn(&al.bound, release{a, n.Released})
	}
}

// Wrote notes the revision at which a binding was written, or 0 if it was not, and reports whether
// the binding is still the same.
func (al *Allocator) Wrote(was Binding, rev uint64) (same bool) {
	n := al.byName[was.Name]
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
func (al *Allocator) unbind(n *Binding) Binding {
	if al.byName[n.Name] == n {
		delete(al.byName, n.Name)
	}
	if al.byAddr[n.Address] == n {
		delete(al.byAddr, n.Address)
	}
	return *n
}

// Unbind stops holding an address back, and removes and returns its binding, if any.
func (al *Allocator) Unbind(a netip.Addr) (lost []Binding) {
	if n := al.byAddr[a]; n != nil {
		lost = append(lost, al.unbind(n))
	}
	al.EndHold(a)
	return lost
}

// maxExpired limits the number of bindings that one call ends: in a shared space, each takes two
// requests to the cluster.
const maxExpired = 16

// Expire frees the addresses whose quarantine or keep time is over, and returns the bindings that this ends.
func (al *Allocator) Expire(now time.Time) (lost []Binding) {
	for {
		r, ok := al.front(&al.quarantined)
		if !ok || now.Sub(r.at) < al.rules.quarantine() {
			break
		}
		al.EndHold(r.addr)
	}
	for al.rules.Keep >= 0 && len(lost) < maxExpired {
		r, ok := al.front(&al.bound)
		if !ok || now.Sub(r.at) < al.rules.Keep {
			break
		}
		lost = append(lost, al.Unbind(r.addr)...)
	}
	return lost
}

// Oldest frees the held-back address that was released first, for when no other may be chosen. It returns the binding
// that this ends, if there is one. Addresses that containers request with --ip go last: those containers would not
// start without them.
func (al *Allocator) Oldest(s Search) (a netip.Addr, lost []Binding, ok bool) {
	var at time.Time
	asked := false
	for addr, t := range al.since {
		// An address that is being written for its name is already taken.
		if addr.Less(s.First) || s.Last.Less(addr) || al.taken.has(addr) || s.Skip(addr) {
			continue
		}
		by := IsNumber(al.At(addr).Name)
		if !ok || asked && !by || asked == by && (t.Before(at) || t.Equal(at) && addr.Less(a)) {
			a, at, asked, ok = addr, t, by, true
		}
	}
	if !ok {
		return a, nil, false
	}
	return a, al.Unbind(a), true
}

// BoundToGeneratedName reports whether an address is not taken, and bound to a generated name.
func (al *Allocator) BoundToGeneratedName(a netip.Addr) bool {
	return al.IsGenerated != nil && !al.taken.has(a) && al.IsGenerated(Unqualified(al.At(a).Name))
}

// OldestGenerated is like [Allocator.Oldest], but frees only an address that is bound to a generated name.
func (al *Allocator) OldestGenerated(s Search) (a netip.Addr, lost []Binding, ok bool) {
	skip := s.Skip
	s.Skip = func(a netip.Addr) bool { return !al.BoundToGeneratedName(a) || skip(a) }
	return al.Oldest(s)
}

// trim ends the oldest bindings if there are too many, first those of generated names.
func (al *Allocator) trim() (lost []Binding) {
	for len(al.byName) > maxNames {
		r, ok := al.front(&al.bound)
		if !ok {
			break
		}
		at := slices.IndexFunc(al.bound, func(r release) bool { return al.since[r.addr].Equal(r.at) && al.BoundToGeneratedName(r.addr) })
		if at >= 0 {
			r = al.bound[at]
		}
		lost = append(lost, al.Unbind(r.addr)...)
	}
	return lost
}
