package poolconfig

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Config is the configuration of one pool and of the networks that use it.
type Config struct {
	space.Pool
	Options options.Pool                   // the options of the last request; common to all networks that share the pool
	Added   map[string]options.Reservation // reservations beyond those in the options
	// Automatic means that weft chose the subnet. Guess is a gateway that the user did not choose.
	Automatic bool
	Guess     netip.Addr
	parts     []part // the ranges and gateways of each network; never empty
	// requested is the range of the request that a draft is for; see DraftFor.
	requested space.ID
	// gateways holds the addresses requested as gateways, with the revisions of their records.
	// There is usually one; the newest counts.
	gateways map[netip.Addr]uint64
}

// part is one network's share of the pool.
type part struct {
	sub netip.Prefix // the --ip-range; zero means the whole pool, which then has no other part
	// exact is the range if it is not a prefix; sub is then the largest prefix in it. See [space.ID].
	exact netipx.IPRange
	// adoptable means that the part was read from disk and not used since, so its network may never have been created.
	adoptable bool
	releasing bool // the network is gone
	gave      bool // this network set the pool's options, as other networks may also have
	// gateways are the pool's gateways that this network requested, in the local space only. Another network may have
	// requested the same gateway.
	gateways []netip.Addr
}

// meets reports whether two ranges of one pool have an address in common.
func (o part) meets(other part) bool {
	return !o.sub.IsValid() || !other.sub.IsValid() || o.bounds().Overlaps(other.bounds())
}

func (o part) bounds() netipx.IPRange { return space.ID{Sub: o.sub, Range: o.exact}.Bounds() }

// partFor returns a new part for the range sub, or for the requested range if sub stands for that.
func (t *Config) partFor(sub netip.Prefix) part {
	if sub == t.requested.Sub {
		return part{sub: sub, exact: t.requested.Range}
	}
	return part{sub: sub}
}

func (t *Config) idOf(o part) space.ID { return space.ID{Pool: t.Pool, Sub: o.sub, Range: o.exact} }

// has reports whether the network requested a gateway.
func (o part) has(a netip.Addr) bool { return slices.Contains(o.gateways, a) }

// New returns the configuration of a pool with one network.
func New(id space.ID, o options.Pool) Config {
	return Config{
		Pool: id.Pool, Options: o, Added: map[string]options.Reservation{},
		parts: []part{{sub: id.Sub, exact: id.Range, gave: len(o.Raw) > 0}}, gateways: map[netip.Addr]uint64{},
	}
}

// Read returns the pool configuration in a record. It is unknown whether its networks exist.
func Read(k space.Pool, r records.Pool) (Config, error) {
	t := New(space.ID{Pool: k, Sub: r.SubPool}, options.Pool{})
	t.parts = nil
	for _, sub := range append([]netip.Prefix{r.SubPool}, r.More...) {
		next := part{sub: sub, adoptable: true, gateways: r.Gateways[sub]}
		for _, exact := range r.Ranges {
			if id := k.WithRange(exact); id.Sub == sub {
				next.exact = id.Range
			}
		}
		if err := t.idOf(next).Validate(); err != nil {
			return t, err
		}
		if slices.ContainsFunc(t.parts, next.meets) {
			return t, fmt.Errorf("ip-range %s overlaps another", sub)
		}
		// If the record does not say which network set the options, any network may have set them.
		next.gave = len(r.Options) > 0 && len(r.Gave) == 0 || slices.Contains(r.Gave, sub)
		t.parts = append(t.parts, next)
	}
	return t, t.Set(r.Options, r.Reserved)
}

// Record returns the record of the pool configuration.
func (t *Config) Record() records.Pool {
	rec := records.Pool{SubPool: t.parts[0].sub, Options: t.Options.Raw, Reserved: options.Texts(t.Added)}
	for _, o := range t.parts[1:] {
		rec.More = append(rec.More, o.sub)
	}
	for _, o := range t.parts {
		if o.exact.IsValid() {
			rec.Ranges = append(rec.Ranges, o.exact)
		}
	}
	if len(t.parts) > 1 {
		rec.Gateways = map[netip.Prefix][]netip.Addr{}
		for _, o := range t.parts {
			rec.Gateways[o.sub] = append([]netip.Addr{}, o.gateways...) // store an empty list, because nil would mean all gateways of the pool
			if o.gave {
				rec.Gave = append(rec.Gave, o.sub)
			}
		}
	}
	return rec
}

// Set replaces the options and the added reservations by those of a record.
func (t *Config) Set(o, reserved map[string]string) error {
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

// Draft returns a copy of the pool configuration, to be changed and written.
func (t *Config) Draft() Config { return t.with(t.parts) }

// DraftFor returns a Draft for a request with a pool ID. The draft's methods treat id.Sub as the ID's whole range, also
// if that range is not a prefix.
func (t *Config) DraftFor(id space.ID) *Config {
	draft := t.Draft()
	draft.requested = id
	return &draft
}

func (t *Config) with(parts []part) Config {
	next := *t
	next.Added, next.parts = maps.Clone(t.Added), slices.Clone(parts)
	for n, o := range next.parts {
		next.parts[n].gateways = slices.Clone(o.gateways)
	}
	return next
}

// Adopt replaces the networks by those of a draft that was written. The network with the range fresh gets its state
// from the draft; the other networks keep their current state.
func (t *Config) Adopt(draft Config, fresh netip.Prefix) {
	for n, o := range draft.parts {
		at := slices.IndexFunc(t.parts, func(have part) bool { return have.sub == o.sub && o.sub != fresh })
		if at >= 0 {
			draft.parts[n] = t.parts[at]
		}
	}
	t.parts = draft.parts
}

// IDs returns the pool ID of each network.
func (t *Config) IDs() (list []space.ID) {
	for _, o := range t.parts {
		list = append(list, t.idOf(o))
	}
	return list
}

// Ranges returns the Sub of each network's pool ID. The zero range is the whole pool.
func (t *Config) Ranges() (list []netip.Prefix) {
	for _, o := range t.parts {
		list = append(list, o.sub)
	}
	return list
}

// Use notes that the network with a range exists.
func (t *Config) Use(sub netip.Prefix) {
	for n, o := range t.parts {
		if o.sub == sub || len(t.parts) == 1 {
			t.parts[n].adoptable = false
		}
	}
}

// Doubtful marks all networks of the pool as possibly nonexistent, so that a new network may replace them.
func (t *Config) Doubtful() {
	for n := range t.parts {
		t.parts[n].adoptable = true
	}
}

// Apart reports whether an address lies in the range of a network other than the one with the range sub.
func (t *Config) Apart(sub netip.Prefix, a netip.Addr) bool {
	return len(t.parts) > 1 && slices.ContainsFunc(t.parts, func(o part) bool { return o.sub != sub && o.bounds().Contains(a) })
}

// Lacks reports whether the pool could have a network with this range, but has none.
func (t *Config) Lacks(sub netip.Prefix) bool {
	return t.Local() && !slices.ContainsFunc(t.parts, t.partFor(sub).meets)
}

// Add adds a network whose record was lost.
func (t *Config) Add(sub netip.Prefix) { t.parts = append(t.parts, t.partFor(sub)) }

// Release notes that the network with a range is gone, and reports whether there was one.
func (t *Config) Release(sub netip.Prefix) bool {
	at := slices.IndexFunc(t.parts, func(o part) bool { return o.sub == sub })
	if at >= 0 {
		t.parts[at].releasing = true
	}
	return at >= 0
}

// Leave returns the pool configuration without the networks that are gone, and the ranges of those networks. The
// options are reset when the last network that set them is removed. If no network is left, last is true.
func (t *Config) Leave() (next Config, removed []netip.Prefix, last bool) {
	next = t.Draft()
	next.parts = slices.DeleteFunc(next.parts, func(o part) bool { return o.releasing })
	for _, o := range t.parts {
		if o.releasing {
			removed = append(removed, o.sub)
		}
	}
	if !slices.ContainsFunc(next.parts, func(o part) bool { return o.gave }) {
		next.Options = options.Default()
	}
	return next, removed, len(next.parts) == 0
}

// Reservation returns the reservation of a name.
func (t *Config) Reservation(name string) (options.Reservation, bool) {
	r, ok := t.Added[name]
	if !ok {
		r, ok = t.Options.Reserved[name]
	}
	return r, ok
}

// Reservations returns all reservations by name.
func (t *Config) Reservations() map[string]options.Reservation {
	all := map[string]options.Reservation{}
	maps.Copy(all, t.Options.Reserved)
	maps.Copy(all, t.Added)
	return all
}

// Rules returns the rules for the choice of addresses.
func (t *Config) Rules() allocator.Rules {
	reserved := map[string]netip.Addr{}
	for name, r := range t.Reservations() {
		reserved[name] = r.Addr
	}
	return allocator.Rules{Quarantine: t.Options.Quarantine, Keep: t.Options.Keep, Reserved: reserved}
}
