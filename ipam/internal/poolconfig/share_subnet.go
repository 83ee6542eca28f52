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
func (t *Config) ConflictingRange(sub netip.Prefix, networks int) (conflict netip.Prefix, ok bool) {
	_, o := t.room(sub, networks)
	if o == nil {
		return conflict, false
	}
	return o.sub, true
}

// room returns the pool's parts with a new one for the range sub, or the part that conflicts with that range. A network
// that was read from disk and not used since is replaced, if the remaining parts are enough for all existing networks.
func (t *Config) room(sub netip.Prefix, networks int) (parts []part, conflict *part) {
	idle := networks == 0 && !slices.ContainsFunc(t.parts, func(o part) bool { return !o.adoptable })
	for _, o := range t.parts {
		switch {
		case !idle && t.Local() && !o.meets(t.partFor(sub)):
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
	return append(parts, t.partFor(sub)), nil
}

// Idle reports whether a network with exactly this range was read from disk and has not used the
// pool since.
func (t *Config) Idle(sub netip.Prefix) bool {
	return slices.ContainsFunc(t.parts, func(o part) bool { return o.sub == sub && o.adoptable })
}

// Ask returns the pool configuration after a request for the pool by a network whose range conflicts with no other.
// joins means that the network shares the pool. again means that a swarm repeats the request for its network, which
// keeps its gateways.
func (t *Config) Ask(sub netip.Prefix, o options.Pool, networks int, again bool) (next Config, joins bool, err error) {
	has := func(o part) bool { return o.sub == sub }
	parts := t.parts
	if !again {
		parts, _ = t.room(sub, networks)
	} else if !slices.ContainsFunc(parts, has) { // the swarm leader repeats the request for its only network with another range
		parts = []part{{sub: sub}}
	}
	next, joins = t.with(parts), len(parts) > 1
	own := &next.parts[slices.IndexFunc(parts, has)]
	own.exact, own.gave = t.partFor(sub).exact, len(o.Raw) > 0
	if joins {
		next.Options, err = t.joint(o, t.Spare(next))
		return next, true, err
	}
	next.parts[0].gateways = t.Gateways()
	next.Options = o
	if !again {
		next.Added = nil
	}
	return next, false, nil
}

// Same reports whether a draft would change nothing.
func (t *Config) Same(draft Config) bool {
	return slices.EqualFunc(t.parts, draft.parts, func(a, b part) bool { return a.bounds() == b.bounds() && a.gave == b.gave }) &&
		len(t.Spare(draft)) == 0 && maps.Equal(t.Options.Raw, draft.Options.Raw) && len(t.Added) == len(draft.Added)
}

// joint returns the pool's common options after a further network joins. spare lists the gateways to be released.
func (t *Config) joint(o options.Pool, spare []netip.Addr) (options.Pool, error) {
	if len(t.Options.Raw) > 0 {
		if len(o.Raw) > 0 && !maps.Equal(o.Raw, t.Options.Raw) {
			return o, fmt.Errorf("subnet %s is shared with a network that has %s, but here it has %s; set the same --ipam-opt, or none",
				t.Prefix, options.Text(t.Options.Raw), options.Text(o.Raw))
		}
		return t.Options, nil
	}
	for name, r := range o.Reserved {
		if t.IsGateway(r.Addr) && !slices.Contains(spare, r.Addr) {
			return o, fmt.Errorf("ipam option %s%s=%s: the gateway of a network that shares subnet %s; choose another", options.Reserve, name, r, t.Prefix)
		}
	}
	return o, nil
}

// Refuse returns the error for a requested range, sub, that conflicts with the range conflict. by names the network
// that has the conflicting range, and gone says what to do if that network is gone; both may be empty. host has the
// host's routes and addresses.
func (t *Config) Refuse(sub, conflict netip.Prefix, by, gone string, host []netip.Prefix) error {
	const remove = "choose another subnet, or remove the network that has it"
	if len(t.parts) > 1 { // it is unknown which network has which range
		by, gone = "", ""
	}
	wanted, taken := t.idOf(t.partFor(sub)).RangeText(), conflict.String()
	for _, id := range t.IDs() {
		if id.Sub == conflict {
			taken = id.RangeText()
		}
	}
	switch {
	case (t.Shared() || t.Divided()) && sub.IsValid():
		return fmt.Errorf("subnet %s is in use, and a host can have only one network with it in space %s, whatever the ranges; %s",
			t.Prefix, t.SpaceTitle(), remove)
	case t.Shared() || t.Divided() || t.DHCP() != "" || t.Served():
		return fmt.Errorf("subnet %s is in use%s; %s%s", t.Prefix, by, remove, gone)
	case !conflict.IsValid() && !sub.IsValid():
		return fmt.Errorf("subnet %s is in use%s; %s%s; on one parent, networks can share it if each has its own --ip-range", t.Prefix, by, remove, gone)
	case !conflict.IsValid():
		return fmt.Errorf("subnet %s is in use%s, without an --ip-range; %s%s; "+
			"to share it on one parent, create that network again with an --ip-range beside %s",
			t.Prefix, by, remove, gone, wanted)
	}
	beside := "one beside it"
	if b := t.beside(conflict, host); b.IsValid() {
		beside = "such as " + b.String()
	}
	if !sub.IsValid() {
		return fmt.Errorf("subnet %s is in use%s, with --ip-range %s; choose another subnet%s, or, to share it on the same parent, add an --ip-range, %s",
			t.Prefix, by, taken, gone, beside)
	}
	return fmt.Errorf("ip-range %s of subnet %s overlaps %s, which is in use%s; choose another --ip-range, %s%s", wanted, t.Prefix, taken, by, beside, gone)
}

// beside suggests a range that no network has. It is the other half of the range that contains sub,
// or of a larger one, if possible without a gateway or an address of the host.
func (t *Config) beside(sub netip.Prefix, host []netip.Prefix) (found netip.Prefix) {
	for ; sub.Bits() > t.Prefix.Bits(); sub = netip.PrefixFrom(sub.Addr(), sub.Bits()-1).Masked() {
		b := sibling(sub)
		switch {
		case slices.ContainsFunc(t.parts, part{sub: b}.meets):
		case !slices.ContainsFunc(t.Gateways(), b.Contains) &&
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
