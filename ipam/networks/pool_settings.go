package networks

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/disk"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Terms holds the settings of one pool and of the networks that use it.
type Terms struct {
	space.Pool
	Options options.Pool                   // of the last request; if networks share the pool, common to all
	Added   map[string]options.Reservation // reservations beyond those in the options
	// Automatic means that weft chose the subnet. Guess is a gateway that the user did not choose.
	Automatic bool
	Guess     netip.Addr
	parts     []part // never empty
	// gateways holds the addresses requested as gateways, with the revisions of their records.
	// There is usually one; the newest counts.
	gateways map[netip.Addr]uint64
}

// part is one network's share of the pool.
type part struct {
	sub netip.Prefix // --ip-range; zero: the whole pool, which then has no other part
	// adoptable means that the part was read from disk and not used since, so its network may never have been created.
	adoptable bool
	releasing bool // the network is gone
	gave      bool // its network set the pool's options; others may have too
	// gateways are the pool's gateways that this network requested, in the local space only.
	// Another network may have requested the same.
	gateways []netip.Addr
}

// meets reports whether two ranges of one pool have an address in common.
func (o part) meets(sub netip.Prefix) bool {
	return !o.sub.IsValid() || !sub.IsValid() || o.sub.Overlaps(sub)
}

// has reports whether the network requested a gateway.
func (o part) has(a netip.Addr) bool { return slices.Contains(o.gateways, a) }

// New returns the terms of a pool for one network.
func New(id space.ID, o options.Pool) Terms {
	return Terms{
		Pool: id.Pool, Options: o, Added: map[string]options.Reservation{},
		parts: []part{{sub: id.Sub, gave: len(o.Raw) > 0}}, gateways: map[netip.Addr]uint64{},
	}
}

// Read returns the terms in a record. It is unknown whether their networks exist.
func Read(k space.Pool, r disk.Pool) (Terms, error) {
	t := New(space.ID{Pool: k, Sub: r.SubPool}, options.Pool{})
	t.parts = nil
	for _, sub := range append([]netip.Prefix{r.SubPool}, r.More...) {
		if err := (space.ID{Pool: k, Sub: sub}).Validate(); err != nil {
			return t, err
		}
		if slices.ContainsFunc(t.parts, func(o part) bool { return o.meets(sub) }) {
			return t, fmt.Errorf("ip-range %s overlaps another", sub)
		}
		// Records of earlier releases do not say whose the options are, so any network may
		// have given them.
		gave := len(r.Options) > 0 && len(r.Gave) == 0 || slices.Contains(r.Gave, sub)
		t.parts = append(t.parts, part{sub: sub, adoptable: true, gave: gave, gateways: r.Gateways[sub]})
	}
	return t, t.Set(r.Options, r.Reserved)
}

// Record returns the record of the terms.
func (t *Terms) Record() disk.Pool {
	rec := disk.Pool{SubPool: t.parts[0].sub, Options: t.Options.Raw, Reserved: options.Texts(t.Added)}
	for _, o := range t.parts[1:] {
		rec.More = append(rec.More, o.sub)
	}
	if len(t.parts) > 1 {
		rec.Gateways = map[netip.Prefix][]netip.Addr{}
		for _, o := range t.parts {
			rec.Gateways[o.sub] = append([]netip.Addr{}, o.gateways...) // nil would mean all
			if o.gave {
				rec.Gave = append(rec.Gave, o.sub)
			}
		}
	}
	return rec
}

// Set replaces the options and the added reservations by those of a record.
func (t *Terms) Set(o, reserved map[string]string) error {
	parsed, err := options.Parse(o, t.Prefix)
	if err != nil {
		return err
	}
	added, err := options.ParseReserved(reserved, t.Prefix)
	if err != nil {
		return err
	}
	t.Options, t.Added = parsed, added
	return nil
}

// Draft returns a copy, to be changed and written.
func (t *Terms) Draft() Terms { return t.with(t.parts) }

func (t *Terms) with(parts []part) Terms {
	next := *t
	next.Added, next.parts = maps.Clone(t.Added), slices.Clone(parts)
	for n, o := range next.parts {
		next.parts[n].gateways = slices.Clone(o.gateways)
	}
	return next
}

// Adopt takes over the networks of a draft that was written. The network with the range fresh is as
// in the draft, the others are as they are now.
func (t *Terms) Adopt(draft Terms, fresh netip.Prefix) {
	for n, o := range draft.parts {
		at := slices.IndexFunc(t.parts, func(have part) bool { return have.sub == o.sub && o.sub != fresh })
		if at >= 0 {
			draft.parts[n] = t.parts[at]
		}
	}
	t.parts = draft.parts
}

// Ranges returns the range of each network. The zero range is the whole pool.
func (t *Terms) Ranges() (list []netip.Prefix) {
	for _, o := range t.parts {
		list = append(list, o.sub)
	}
	return list
}

// Use notes that the network with a range exists.
func (t *Terms) Use(sub netip.Prefix) {
	for n, o := range t.parts {
		if o.sub == sub || len(t.parts) == 1 {
			t.parts[n].adoptable = false
		}
	}
}

// Doubtful notes that perhaps none of the networks exists.
func (t *Terms) Doubtful() {
	for n := range t.parts {
		t.parts[n].adoptable = true
	}
}

// Apart reports whether an address may be chosen only for another network than the one with this
// range.
func (t *Terms) Apart(sub netip.Prefix, a netip.Addr) bool {
	return len(t.parts) > 1 && slices.ContainsFunc(t.parts, func(o part) bool { return o.sub != sub && o.sub.Contains(a) })
}

// Lacks reports whether the pool could have a network with this range, but has none.
func (t *Terms) Lacks(sub netip.Prefix) bool {
	return t.Local() && !slices.ContainsFunc(t.parts, func(o part) bool { return o.meets(sub) })
}

// Add adds a network whose record was lost.
func (t *Terms) Add(sub netip.Prefix) { t.parts = append(t.parts, part{sub: sub}) }

// Release notes that the network with a range is gone, and reports whether there was one.
func (t *Terms) Release(sub netip.Prefix) bool {
	at := slices.IndexFunc(t.parts, func(o part) bool { return o.sub == sub })
	if at >= 0 {
		t.parts[at].releasing = true
	}
	return at >= 0
}

// Leave returns the terms without the networks that are gone, and the ranges of these. The options are reset when the
// last network that set them is removed. If no network is left, last is true.
func (t *Terms) Leave() (next Terms, went []netip.Prefix, last bool) {
	next = t.Draft()
	next.parts = slices.DeleteFunc(next.parts, func(o part) bool { return o.releasing })
	for _, o := range t.parts {
		if o.releasing {
			went = append(went, o.sub)
		}
	}
	if !slices.ContainsFunc(next.parts, func(o part) bool { return o.gave }) {
		next.Options = options.Default()
	}
	return next, went, len(next.parts) == 0
}

// Reservation returns the reservation of a name.
func (t *Terms) Reservation(name string) (options.Reservation, bool) {
	r, ok := t.Added[name]
	if !ok {
		r, ok = t.Options.Reserved[name]
	}
	return r, ok
}

// Reservations returns all reservations by name.
func (t *Terms) Reservations() map[string]options.Reservation {
	all := map[string]options.Reservation{}
	maps.Copy(all, t.Options.Reserved)
	maps.Copy(all, t.Added)
	return all
}

// Rules returns the rules for the choice of addresses.
func (t *Terms) Rules() book.Rules {
	reserved := map[string]netip.Addr{}
	for name, r := range t.Reservations() {
		reserved[name] = r.Addr
	}
	return book.Rules{Quarantine: t.Options.Quarantine, Keep: t.Options.Keep, Reserved: reserved}
}
