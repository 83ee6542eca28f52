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
func (c *Config) partFor(sub netip.Prefix) part {
	if sub == c.requested.Sub {
		return part{sub: sub, exact: c.requested.Range}
	}
	return part{sub: sub}
}

func (c *Config) idOf(o part) space.ID { return space.ID{Pool: c.Pool, Sub: o.sub, Range: o.exact} }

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
	config := New(space.ID{Pool: k, Sub: r.SubPool}, options.Pool{})
	config.parts = nil
	for _, sub := range append([]netip.Prefix{r.SubPool}, r.More...) {
		next := part{sub: sub, adoptable: true, gateways: r.Gateways[sub]}
		for _, exact := range r.Ranges {
			if id := k.WithRange(exact); id.Sub == sub {
				next.exact = id.Range
			}
		}
		if err := config.idOf(next).Validate(); err != nil {
			return config, err
		}
		if slices.ContainsFunc(config.parts, next.meets) {
			return config, fmt.Errorf("ip-range %s overlaps another", sub)
		}
		// If the record does not say which network set the options, any network may have set them.
		next.gave = len(r.Options) > 0 && len(r.Gave) == 0 || slices.Contains(r.Gave, sub)
		config.parts = append(config.parts, next)
	}
	return config, config.Set(r.Options, r.Reserved)
}

// Record returns the record of the pool configuration.
func (c *Config) Record() records.Pool {
	rec := records.Pool{SubPool: c.parts[0].sub, Options: c.Options.Raw, Reserved: options.Texts(c.Added)}
	for _, o := range c.parts[1:] {
		rec.More = append(rec.More, o.sub)
	}
	for _, o := range c.parts {
		if o.exact.IsValid() {
			rec.Ranges = append(rec.Ranges, o.exact)
		}
	}
	if len(c.parts) > 1 {
		rec.Gateways = map[netip.Prefix][]netip.Addr{}
		for _, o := range c.parts {
			rec.Gateways[o.sub] = append([]netip.Addr{}, o.gateways...) // store an empty list, because nil would mean all gateways of the pool
			if o.gave {
				rec.Gave = append(rec.Gave, o.sub)
			}
		}
	}
	return rec
}

// Set replaces the options and the added reservations by those of a record.
func (c *Config) Set(o, reserved map[string]string) error {
	parsed, err := options.Parse(o, c.Prefix)
	if err != nil {
		return err
	}
	added, err := options.ParseReserved(reserved, c.Prefix)
	if err != nil {
		return err
	}
	c.Options, c.Added = parsed, added
	return nil
}

// Draft returns a copy of the pool configuration, to be changed and written.
func (c *Config) Draft() Config { return c.with(c.parts) }

// DraftFor returns a Draft for a request with a pool ID. The draft's methods treat id.Sub as the ID's whole range, also
// if that range is not a prefix.
func (c *Config) DraftFor(id space.ID) *Config {
	draft := c.Draft()
	draft.requested = id
	return &draft
}

func (c *Config) with(parts []part) Config {
	next := *c
	next.Added, next.parts = maps.Clone(c.Added), slices.Clone(parts)
	for n, o := range next.parts {
		next.parts[n].gateways = slices.Clone(o.gateways)
	}
	return next
}

// Adopt replaces the networks by those of a draft that was written. The network with the range fresh gets its state
// from the draft; the other networks keep their current state.
func (c *Config) Adopt(draft Config, fresh netip.Prefix) {
	for n, o := range draft.parts {
		at := slices.IndexFunc(c.parts, func(have part) bool { return have.sub == o.sub && o.sub != fresh })
		if at >= 0 {
			draft.parts[n] = c.parts[at]
		}
	}
	c.parts = draft.parts
}

// IDs returns the pool ID of each network.
func (c *Config) IDs() (list []space.ID) {
	for _, o := range c.parts {
		list = append(list, c.idOf(o))
	}
	return list
}

// Ranges returns the Sub of each network's pool ID. The zero range is the whole pool.
func (c *Config) Ranges() (list []netip.Prefix) {
	for _, o := range c.parts {
		list = append(list, o.sub)
	}
	return list
}

// Use notes that the network with a range exists.
func (c *Config) Use(sub netip.Prefix) {
	for n, o := range c.parts {
		if o.sub == sub || len(c.parts) == 1 {
			c.parts[n].adoptable = false
		}
	}
}

// Doubtful marks all networks of the pool as possibly nonexistent, so that a new network may replace them.
func (c *Config) Doubtful() {
	for n := range c.parts {
		c.parts[n].adoptable = true
	}
}

// Apart reports whether an address lies in the range of a network other than the one with the range sub.
func (c *Config) Apart(sub netip.Prefix, a netip.Addr) bool {
	return len(c.parts) > 1 && slices.ContainsFunc(c.parts, func(o part) bool { return o.sub != sub && o.bounds().Contains(a) })
}

// Lacks reports whether the pool could have a network with this range, but has none.
func (c *Config) Lacks(sub netip.Prefix) bool {
	return c.Local() && !slices.ContainsFunc(c.parts, c.partFor(sub).meets)
}

// Add adds a network whose record was lost.
func (c *Config) Add(sub netip.Prefix) { c.parts = append(c.parts, c.partFor(sub)) }

// Release notes that the network with a range is gone, and reports whether there was one.
func (c *Config) Release(sub netip.Prefix) bool {
	at := slices.IndexFunc(c.parts, func(o part) bool { return o.sub == sub })
	if at >= 0 {
		c.parts[at].releasing = true
	}
	return at >= 0
}

// Leave returns the pool configuration without the networks that are gone, and the ranges of those networks. The
// options are reset when the last network that set them is removed. If no network is left, last is true.
func (c *Config) Leave() (next Config, removed []netip.Prefix, last bool) {
	next = c.Draft()
	next.parts = slices.DeleteFunc(next.parts, func(o part) bool { return o.releasing })
	for _, o := range c.parts {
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
func (c *Config) Reservation(name string) (options.Reservation, bool) {
	r, ok := c.Added[name]
	if !ok {
		r, ok = c.Options.Reserved[name]
	}
	return r, ok
}

// Reservations returns all reservations by name.
func (c *Config) Reservations() map[string]options.Reservation {
	all := map[string]options.Reservation{}
	maps.Copy(all, c.Options.Reserved)
	maps.Copy(all, c.Added)
	return all
}

// Rules returns the rules for the choice of addresses.
func (c *Config) Rules() allocator.Rules {
	reserved := map[string]netip.Addr{}
	for name, r := range c.Reservations() {
		reserved[name] = r.Addr
	}
	return allocator.Rules{Quarantine: c.Options.Quarantine, Keep: c.Options.Keep, Reserved: reserved}
}
