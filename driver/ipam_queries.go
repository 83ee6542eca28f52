package driver

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// The IPAM asks about networks by tenant and subnet. Each query covers only the networks of that tenant, or with "", those
// without one.

// NetworksWith returns the IDs of the networks with exactly this subnet, in ascending order. Networks on
// one LAN may share it.
func (d *Driver) NetworksWith(tenant string, p netip.Prefix) (ids []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, n := range d.networksOfLocked(tenant) {
		if !n.deleting && slices.ContainsFunc(n.rec.Subnets, func(s record.Subnet) bool { return s.Pool == p }) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Used returns a function that says what an address is used for (an endpoint, the gateway or an
// auxiliary address) in the networks with exactly this subnet. Endpoints use none if they have lost their
// link, or left their container before this process started. ok is false if the subnet has no network, or if
// containers without a record may exist.
func (d *Driver) Used(tenant string, p netip.Prefix) (by func(netip.Addr) string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	used := map[netip.Addr]string{}
	for _, n := range d.networksOfLocked(tenant) {
		for _, s := range n.rec.Subnets {
			if n.deleting || s.Pool != p {
				continue
			}
			ok = true
			used[s.Gateway.Addr()] = "the gateway"
			for name, a := range s.Aux {
				used[a.Addr()] = "auxiliary address " + name
			}
			for _, e := range n.endpoints {
				if e.linkLost || e.rec.Left && e.loaded {
					continue
				}
				for _, a := range e.rec.Addrs {
					used[a.Addr()] = "endpoint " + record.Short(e.rec.ID)
				}
			}
		}
	}
	return func(a netip.Addr) string { return used[a] }, ok && len(d.unclaimed.Veths) == 0 && !d.recordsLost
}

// Auxiliary returns the --aux-address values of the networks with exactly this subnet.
func (d *Driver) Auxiliary(tenant string, p netip.Prefix) map[netip.Addr]bool {
	auxiliary := map[netip.Addr]bool{}
	for _, s := range d.subnetRecords(tenant, p) {
		for _, a := range s.Aux {
			auxiliary[a.Addr()] = true
		}
	}
	return auxiliary
}

// Gateways returns the gateways of the networks with exactly this subnet.
func (d *Driver) Gateways(tenant string, p netip.Prefix) map[netip.Addr]bool {
	gateways := map[netip.Addr]bool{}
	for _, s := range d.subnetRecords(tenant, p) {
		if s.Gateway.IsValid() {
			gateways[s.Gateway.Addr()] = true
		}
	}
	return gateways
}

// subnetRecords returns the record of a subnet from each network that has the subnet.
func (d *Driver) subnetRecords(tenant string, p netip.Prefix) (list []record.Subnet) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networksOfLocked(tenant) {
		for _, s := range n.rec.Subnets {
			if !n.deleting && s.Pool == p {
				list = append(list, s)
			}
		}
	}
	return list
}

// Holds reports whether a container still uses an address in the network with exactly this subnet. An endpoint's record
// does not prove that: the engine's calls to delete the endpoint may never have arrived. In that case its link is gone,
// or has been back on the host since before the plugin started.
func (d *Driver) Holds(ctx context.Context, tenant string, p netip.Prefix, a netip.Addr) bool {
	n, e := d.holderIn(tenant, p, a)
	if e == nil {
		return false
	}
	d.mu.Lock()
	rec, joined, loaded := e.rec, e.joined, e.loaded
	d.mu.Unlock()
	if !joined && !loaded { // The endpoint is being created, so its link may not exist yet.
		return true
	}
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return true // Keeping an unused address assigned does less harm than giving one address to two containers.
	}
	at := n.place(have, rec)
	return at == inContainer || at == onHost && joined
}

// holderIn returns the endpoint that has an address in a network with exactly this subnet, or nil.
func (d *Driver) holderIn(tenant string, p netip.Prefix, a netip.Addr) (*network, *endpoint) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networksOfLocked(tenant) {
		if s, ok := n.rec.Subnet(a); ok && s.Pool == p && !n.deleting {
			if e := n.holders[a.String()]; e != nil && e.holdsLocked() {
				return n, e
			}
		}
	}
	return nil, nil
}

// Lost returns the addresses of endpoints that have lost their link since the engine joined them to a container, in the
// networks with exactly this subnet. The engine will release them. Endpoints joined before this process started are
// left out: the engine may no longer know them.
func (d *Driver) Lost(tenant string, p netip.Prefix) map[netip.Addr]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	lost := map[netip.Addr]bool{}
	for _, n := range d.networksOfLocked(tenant) {
		if !slices.ContainsFunc(n.rec.Subnets, func(s record.Subnet) bool { return s.Pool == p }) {
			continue
		}
		for _, e := range n.endpoints {
			for _, a := range e.rec.Addrs {
				if e.linkLost && e.joined && p.Contains(a.Addr()) {
					lost[a.Addr()] = true
				}
			}
		}
	}
	return lost
}

// LinksWith returns the LAN links of the networks with exactly this subnet, "" for a network that
// is not on a LAN.
func (d *Driver) LinksWith(tenant string, p netip.Prefix) (links []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networksOfLocked(tenant) {
		if !n.deleting && slices.ContainsFunc(n.rec.Subnets, func(s record.Subnet) bool { return s.Pool == p }) {
			links = append(links, n.traits.LAN)
		}
	}
	return links
}

// Elsewhere returns a function that finds the other host of the cluster with an endpoint at an
// address of the network with exactly this subnet, or with a service there. It returns nil if no other
// host can have one.
func (d *Driver) Elsewhere(tenant string, p netip.Prefix) func(netip.Addr) (host string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networksOfLocked(tenant) {
		if n.deleting || !n.sharesAddressesLocked() || !slices.ContainsFunc(n.rec.Subnets, func(s record.Subnet) bool { return s.Pool == p }) {
			continue
		}
		rec, serves := n.rec, n.serves.Load()
		return func(a netip.Addr) (string, bool) {
			if serves && d.isService(rec, a) {
				return "(a service address)", true
			}
			if a == rec.Host.Addr(record.FamilyOf(a)) {
				return "(this one)", true
			}
			return d.cluster.Holder(rec, a)
		}
	}
	return nil
}

// AssignAll reports the addresses of all endpoints to the IPAM after the plugin's start, and queries the IPAM for each
// network's option keep.
func (d *Driver) AssignAll() {
	type snapshot struct {
		network   *network
		rec       record.Network
		endpoints []record.Endpoint
	}
	var all []snapshot
	d.mu.Lock()
	for _, n := range d.networks {
		all = append(all, snapshot{n, n.rec, n.holdingLocked()})
	}
	d.mu.Unlock()
	for _, s := range all {
		d.notePoolSettings(s.network, s.rec)
		for _, e := range s.endpoints {
			d.reportAddresses(s.rec, e)
		}
	}
}

// AcceptsPlaceholder reports whether all networks with an IPv6 subnet accept an endpoint with a placeholder instead of
// an address in it. A bridge does not, because anti-spoofing and policies need the address.
func (d *Driver) AcceptsPlaceholder(subnet netip.Prefix) bool {
	hasSubnet := func(s record.Subnet) bool { return s.Pool == subnet }
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if !n.traits.Parent && slices.ContainsFunc(n.rec.Subnets, hasSubnet) {
			return false
		}
	}
	return true
}
