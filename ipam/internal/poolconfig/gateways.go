package poolconfig

import (
	"maps"
	"net/netip"
	"slices"
)

// Gateways returns the pool's gateways.
func (t *Config) Gateways() []netip.Addr { return slices.Collect(maps.Keys(t.gateways)) }

// IsGateway reports whether an address is a gateway of the pool.
func (t *Config) IsGateway(a netip.Addr) bool { _, ok := t.gateways[a]; return ok }

// Router reports whether an address is a gateway of a pool that networks share. Each network may
// request it, and it is released with the last one that did.
func (t *Config) Router(a netip.Addr) bool { return len(t.parts) > 1 && t.IsGateway(a) }

// Gateway returns the newest gateway, if any. If networks share the pool, it returns the gateway of
// the network with this range or, if that has none, of the first network that has one: on a LAN,
// that is the router. A gateway that the user chose for a later network is for that network only.
func (t *Config) Gateway(sub netip.Prefix) netip.Addr {
	var out netip.Addr
	for a, rev := range t.gateways {
		if (!out.IsValid() || rev > t.gateways[out]) && (len(t.parts) == 1 || slices.Contains(t.gatewaysOf(sub), a)) {
			out = a
		}
	}
	return out
}

// gatewaysOf returns the candidates for Gateway.
func (t *Config) gatewaysOf(sub netip.Prefix) []netip.Addr {
	var first []netip.Addr
	for _, o := range t.parts {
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
func (t *Config) SetGateway(a netip.Addr, rev uint64) { t.gateways[a] = rev }

// DropGateway notes that an address is no longer a gateway.
func (t *Config) DropGateway(a netip.Addr) {
	if !t.IsGateway(a) {
		return
	}
	delete(t.gateways, a)
	for n, o := range t.parts {
		t.parts[n].gateways = slices.DeleteFunc(o.gateways, func(gw netip.Addr) bool { return gw == a })
	}
}

// Claim notes that the network with a range requested a gateway, and reports whether that is new.
// gone means that there is no such network.
func (t *Config) Claim(sub netip.Prefix, a netip.Addr) (news, gone bool) {
	at := slices.IndexFunc(t.parts, part{sub: sub}.meets)
	if at < 0 {
		return false, true
	}
	// A requested address may not be a gateway: it can have had another use before the network adopted the pool.
	if !t.IsGateway(a) || t.parts[at].has(a) {
		return false, false
	}
	t.parts[at].gateways = append(t.parts[at].gateways, a)
	return true, false
}

// Claimed reports whether a network requested a gateway.
func (t *Config) Claimed(a netip.Addr) bool {
	return slices.ContainsFunc(t.parts, func(o part) bool { return o.has(a) })
}

// Spare returns the gateways that no network uses in a draft of the pool configuration.
func (t *Config) Spare(draft Config) []netip.Addr {
	return slices.DeleteFunc(t.Gateways(), draft.Claimed)
}

// Restore notes a gateway that has a record, after [Read]. It returns false if no network requested
// it: the process died before it recorded which one.
func (t *Config) Restore(a netip.Addr, rev uint64) bool {
	ok := slices.ContainsFunc(t.parts, func(o part) bool { return o.gateways == nil || o.has(a) })
	if ok {
		t.gateways[a] = rev
	}
	return ok
}

// Restored must be called after the last call of Restore. It drops gateways without a record. A network whose record
// names no gateways gets all gateways of the pool.
func (t *Config) Restored() {
	for n, o := range t.parts {
		if o.gateways == nil {
			o.gateways = t.Gateways()
		}
		t.parts[n].gateways = slices.DeleteFunc(o.gateways, func(a netip.Addr) bool { return !t.IsGateway(a) })
	}
}
