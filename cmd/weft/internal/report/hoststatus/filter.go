package hoststatus

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// Filters lists the filter keys that [Host.Only] accepts.
var Filters = []string{"network", "mode", "container", "state"}

// SetNames adds the names of networks and containers, by the IDs of networks and endpoints.
func (d *Host) SetNames(networks, containers map[string]string) {
	for i, n := range d.Networks {
		d.Networks[i].Name = networks[n.ID]
	}
	d.SetContainerNames(containers)
	d.MatchLostPolicies(networks)
}

// SetContainerNames sets only the names of containers, which are keyed by endpoint ID.
func (d *Host) SetContainerNames(containers map[string]string) {
	for i, e := range d.Endpoints {
		d.Endpoints[i].Container = containers[e.ID]
	}
}

// Only returns a copy with only the endpoints that match all filters, such as network=blue, and their networks and
// pools. Several values for one key are alternatives. Names must match exactly, IDs by prefix.
func (d Host) Only(filters []string) (Host, error) {
	if len(filters) == 0 {
		return d, nil
	}
	want := map[string][]string{}
	for _, f := range filters {
		key, value, ok := strings.Cut(f, "=")
		if !ok || value == "" || !slices.Contains(Filters, key) {
			return d, fmt.Errorf("filter %s: unknown; write KEY=VALUE with one of %s", f, strings.Join(Filters, ", "))
		}
		want[key] = append(want[key], value)
	}
	is := func(key, name, id string) bool {
		return want[key] == nil || slices.ContainsFunc(want[key], func(v string) bool { return name == v || id != "" && strings.HasPrefix(id, v) })
	}
	networks := map[string]bool{}
	for _, n := range d.Networks {
		networks[n.ID] = is("network", n.Name, n.ID) && is("mode", n.Mode, "")
	}
	names, used := d.Holders(), map[string]bool{}
	d.Endpoints = slices.DeleteFunc(slices.Clone(d.Endpoints), func(e status.Endpoint) bool {
		keep := networks[e.Network] && is("container", container(e, names), e.ID) && is("state", e.State, "")
		used[e.Network] = used[e.Network] || keep
		return !keep
	})
	alone := want["container"] == nil && want["state"] == nil // without endpoint filters, networks that have no endpoints match too
	type subnet struct{ tenant, prefix string }
	subnets := map[subnet]bool{}
	d.Networks = slices.DeleteFunc(slices.Clone(d.Networks), func(n status.Network) bool {
		if !networks[n.ID] || !alone && !used[n.ID] {
			return true
		}
		for _, s := range n.Subnets {
			subnets[subnet{n.Tenant(), s.Pool.String()}] = true
		}
		return false
	})
	d.Pools = slices.DeleteFunc(slices.Clone(d.Pools), func(p poolstatus.Pool) bool { return !subnets[subnet{p.Tenant(), p.Pool}] })
	d.RemovedNetworkPorts = slices.DeleteFunc(slices.Clone(d.RemovedNetworkPorts), func(k status.RemovedNetworkPorts) bool {
		return !networks[k.Network] || !is("container", k.Container, "")
	})
	d.Pins = slices.DeleteFunc(slices.Clone(d.Pins), func(p poolstatus.Pin) bool { return !subnets[subnet{space.TenantOf(p.Space), p.Pool}] })
	d.keepDHCPRecordsOfPools()
	d.SavedBindings = slices.DeleteFunc(slices.Clone(d.SavedBindings), func(n poolstatus.SavedBinding) bool {
		return !subnets[subnet{space.TenantOf(n.Space), n.Pool}]
	})
	return d, nil
}

// keepDHCPRecordsOfPools drops the idle leases, static ranges and displaced names that concern none of the pools.
func (d *Host) keepDHCPRecordsOfPools() {
	links := map[string]bool{}
	var subnets []netip.Prefix
	for _, p := range d.Pools {
		if subnet, err := netip.ParsePrefix(p.Pool); err == nil && p.DHCP != nil {
			links[p.DHCP.Link] = true
			subnets = append(subnets, subnet)
		}
	}
	outside := func(a netip.Addr) bool {
		return !slices.ContainsFunc(subnets, func(subnet netip.Prefix) bool { return subnet.Contains(a) })
	}
	d.IdleLeases = slices.DeleteFunc(slices.Clone(d.IdleLeases), func(l poolstatus.IdleLease) bool { return outside(l.Address) })
	d.StaticRanges = slices.DeleteFunc(slices.Clone(d.StaticRanges), func(r poolstatus.StaticRange) bool { return !links[r.Link] })
	d.DisplacedNames = slices.DeleteFunc(slices.Clone(d.DisplacedNames), func(n poolstatus.DisplacedName) bool { return outside(n.Address) })
}
