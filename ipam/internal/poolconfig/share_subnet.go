package poolconfig

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/options"
)

// ConflictingRange returns the range of an existing network that prevents a new network from having the range sub.
// networks is the number of networks with the subnet.
func (c *Config) ConflictingRange(sub netip.Prefix, networks int) (conflict netip.Prefix, ok bool) {
	_, o := c.room(sub, networks)
	if o == nil {
		return conflict, false
	}
	return o.sub, true
}

// room returns the pool's parts with a new one for the range sub, or the part that conflicts with that range. A network
// that was read from disk and not used since is replaced, if the remaining parts are enough for all existing networks.
func (c *Config) room(sub netip.Prefix, networks int) (parts []part, conflict *part) {
	idle := networks == 0 && !slices.ContainsFunc(c.parts, func(o part) bool { return !o.adoptable })
	for _, o := range c.parts {
		switch {
		case !idle && c.Local() && !o.meets(c.partFor(sub)):
			parts = append(parts, o)
		case !o.adoptable:
			return nil, &o
		default:
			conflict = &o
		}
	}
	if conflict != nil && len(parts) < networks {
		return nil, conflict
	}
	return append(parts, c.partFor(sub)), nil
}

// Idle reports whether a network with exactly this range was read from disk and has not used the
// pool since.
func (c *Config) Idle(sub netip.Prefix) bool {
	return slices.ContainsFunc(c.parts, func(o part) bool { return o.sub == sub && o.adoptable })
}

// Ask returns the pool configuration after a request for the pool by a network whose range conflicts with no other.
// joins means that the network shares the pool. again means that a swarm repeats the request for its network, which
// keeps its gateways.
func (c *Config) Ask(sub netip.Prefix, o options.Pool, networks int, again bool) (next Config, joins bool, err error) {
	has := func(o part) bool { return o.sub == sub }
	parts := c.parts
	if !again {
		parts, _ = c.room(sub, networks)
	} else if !slices.ContainsFunc(parts, has) { // the swarm leader repeats the request for its only network with another range
		parts = []part{{sub: sub}}
	}
	next, joins = c.with(parts), len(parts) > 1
	own := &next.parts[slices.IndexFunc(parts, has)]
	own.exact, own.gave = c.partFor(sub).exact, len(o.Raw) > 0
	if joins {
		next.Options, err = c.joint(o, c.Spare(next))
		return next, true, err
	}
	next.parts[0].gateways = c.Gateways()
	next.Options = o
	if !again {
		next.Added = nil
	}
	return next, false, nil
}

// Same reports whether a draft would change nothing.
func (c *Config) Same(draft Config) bool {
	return slices.EqualFunc(c.parts, draft.parts, func(a, b part) bool { return a.bounds() == b.bounds() && a.gave == b.gave }) &&
		len(c.Spare(draft)) == 0 && maps.Equal(c.Options.Raw, draft.Options.Raw) && len(c.Added) == len(draft.Added)
}

// joint returns the pool's common options after a further network joins. spare lists the gateways to be released.
func (c *Config) joint(o options.Pool, spare []netip.Addr) (options.Pool, error) {
	if len(c.Options.Raw) > 0 {
		if len(o.Raw) > 0 && !maps.Equal(o.Raw, c.Options.Raw) {
			return o, fmt.Errorf("subnet %s is shared with a network that has %s, but here it has %s; set the same --ipam-opt, or none",
				c.Prefix, options.Text(c.Options.Raw), options.Text(o.Raw))
		}
		return c.Options, nil
	}
	for name, r := range o.Reserved {
		if c.IsGateway(r.Addr) && !slices.Contains(spare, r.Addr) {
			return o, fmt.Errorf("ipam option %s%s=%s: the gateway of a network that shares subnet %s; choose another", options.Reserve, name, r, c.Prefix)
		}
	}
	return o, nil
}

// Refuse returns the error for a requested range, sub, that conflicts with the range conflict. by names the network
// that has the conflicting range, and gone says what to do if that network is gone; both may be empty. host has the
// host's routes and addresses.
func (c *Config) Refuse(sub, conflict netip.Prefix, by, gone string, host []netip.Prefix) error {
	const remove = "choose another subnet, or remove the network that has it"
	if len(c.parts) > 1 { // it is unknown which network has which range
		by, gone = "", ""
	}
	wanted, taken := c.idOf(c.partFor(sub)).RangeText(), conflict.String()
	for _, id := range c.IDs() {
		if id.Sub == conflict {
			taken = id.RangeText()
		}
	}
	switch {
	case (c.Shared() || c.Divided()) && sub.IsValid():
		return fmt.Errorf("subnet %s is in use, and a host can have only one network with it in space %s, whatever the ranges; %s",
			c.Prefix, c.SpaceTitle(), remove)
	case c.Shared() || c.Divided() || c.DHCP() != "" || c.Served():
		return fmt.Errorf("subnet %s is in use%s; %s%s", c.Prefix, by, remove, gone)
	case !conflict.IsValid() && !sub.IsValid():
		return fmt.Errorf("subnet %s is in use%s; %s%s; on one parent, networks can share it if each has its own --ip-range", c.Prefix, by, remove, gone)
	case !conflict.IsValid():
		return fmt.Errorf("subnet %s is in use%s, without an --ip-range; %s%s; "+
			"to share it on one parent, create that network again with an --ip-range beside %s",
			c.Prefix, by, remove, gone, wanted)
	}
	beside := "one beside it"
	if b := c.beside(conflict, host); b.IsValid() {
		beside = "such as " + b.String()
	}
	if !sub.IsValid() {
		return fmt.Errorf("subnet %s is in use%s, with --ip-range %s; choose another subnet%s, or, to share it on the same parent, add an --ip-range, %s",
			c.Prefix, by, taken, gone, beside)
	}
	return fmt.Errorf("ip-range %s of subnet %s overlaps %s, which is in use%s; choose another --ip-range, %s%s", wanted, c.Prefix, taken, by, beside, gone)
}

// beside suggests a range that no network has. It is the other half of the range that contains sub,
// or of a larger one, if possible without a gateway or an address of the host.
func (c *Config) beside(sub netip.Prefix, host []netip.Prefix) (found netip.Prefix) {
	for ; sub.Bits() > c.Prefix.Bits(); sub = netip.PrefixFrom(sub.Addr(), sub.Bits()-1).Masked() {
		b := sibling(sub)
		switch {
		case slices.ContainsFunc(c.parts, part{sub: b}.meets):
		case !slices.ContainsFunc(c.Gateways(), b.Contains) &&
			!slices.ContainsFunc(host, func(h netip.Prefix) bool { return (h.IsSingleIP() || h != h.Masked()) && b.Contains(h.Addr()) }):
			return b
		case !found.IsValid():
			found = b
		}
	}
	return found
}

// sibling returns the other half of the range of which p is one half, or the zero range for the
// zero range.
func sibling(p netip.Prefix) netip.Prefix {
	up, err := p.Addr().Prefix(p.Bits() - 1)
	if err != nil {
		return netip.Prefix{}
	}
	if up.Addr() != p.Addr() {
		return netip.PrefixFrom(up.Addr(), p.Bits())
	}
	return netip.PrefixFrom(netipx.PrefixLastIP(p).Next(), p.Bits())
}
