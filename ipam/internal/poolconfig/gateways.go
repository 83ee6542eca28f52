package poolconfig

import (
	"maps"
	"net/netip"
	"slices"
)

// Gateways returns the pool's gateways.
func (c *Config) Gateways() []netip.Addr { return slices.Collect(maps.Keys(c.gateways)) }

// IsGateway reports whether an address is a gateway of the pool.
func (c *Config) IsGateway(a netip.Addr) bool { _, ok := c.gateways[a]; return ok }

// Router reports whether an address is a gateway of a pool that networks share. Each network may
// request it, and it is released with the last one that did.
func (c *Config) Router(a netip.Addr) bool { return len(c.parts) > 1 && c.IsGateway(a) }

// Gateway returns the newest gateway, if any. If networks share the pool, it returns the gateway of
// the network with this range or, if that has none, of the first network that has one: on a LAN,
// that is the router. A gateway that the user chose for a later network is for that network only.
func (c *Config) Gateway(sub netip.Prefix) netip.Addr {
	var out netip.Addr
	for a, rev := range c.gateways {
		if (!out.IsValid() || rev > c.gateways[out]) && (len(c.parts) == 1 || slices.Contains(c.gatewaysOf(sub), a)) {
			out = a
		}
	}
	return out
}

// gatewaysOf returns the candidates for Gateway.
func (c *Config) gatewaysOf(sub netip.Prefix) []netip.Addr {
	var first []netip.Addr
	for _, o := range c.parts {
		if len(o.gateways) > 0 && o.sub == sub {
			return o.gateways
		}
		if len(first) == 0 {
			first = o.gateways
		}
	}
	return first
}

// SetGateway notes that an address is a gateway. rev is the revision of its record.
func (c *Config) SetGateway(a netip.Addr, rev uint64) { c.gateways[a] = rev }

// DropGateway notes that an address is no longer a gateway.
func (c *Config) DropGateway(a netip.Addr) {
	if !c.IsGateway(a) {
		return
	}
	delete(c.gateways, a)
	for n, o := range c.parts {
		c.parts[n].gateways = slices.DeleteFunc(o.gateways, func(gw netip.Addr) bool { return gw == a })
	}
}

// Claim notes that the network with a range requested a gateway, and reports whether that is new.
// gone means that there is no such network.
func (c *Config) Claim(sub netip.Prefix, a netip.Addr) (news, gone bool) {
	at := slices.IndexFunc(c.parts, part{sub: sub}.meets)
	if at < 0 {
		return false, true
	}
	// A requested address may not be a gateway: it can have had another use before the network adopted the pool.
	if !c.IsGateway(a) || c.parts[at].has(a) {
		return false, false
	}
	c.parts[at].gateways = append(c.parts[at].gateways, a)
	return true, false
}

// Claimed reports whether a network requested a gateway.
func (c *Config) Claimed(a netip.Addr) bool {
	return slices.ContainsFunc(c.parts, func(o part) bool { return o.has(a) })
}

// Spare returns the gateways that no network uses in a draft of the pool configuration.
func (c *Config) Spare(draft Config) []netip.Addr {
	return slices.DeleteFunc(c.Gateways(), draft.Claimed)
}

// Restore notes a gateway that has a record, after [Read]. It returns false if no network requested
// it: the process died before it recorded which one.
func (c *Config) Restore(a netip.Addr, rev uint64) bool {
	ok := slices.ContainsFunc(c.parts, func(o part) bool { return o.gateways == nil || o.has(a) })
	if ok {
		c.gateways[a] = rev
	}
	return ok
}

// Restored must be called after the last call of Restore. It drops gateways without a record. A network whose record
// names no gateways gets all gateways of the pool.
func (c *Config) Restored() {
	for n, o := range c.parts {
		if o.gateways == nil {
			o.gateways = c.Gateways()
		}
		c.parts[n].gateways = slices.DeleteFunc(o.gateways, func(a netip.Addr) bool { return !c.IsGateway(a) })
	}
}
