package doctor

import (
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// swarmTaskName matches the container of a swarm's task, whose address is bound to the name of its slot.
var swarmTaskName = lazyregexp.New(`\.[0-9a-z]{25}$`)

// releaseDelay is how far apart a container's exit and the release of its address may be.
const releaseDelay = 5 * time.Second

// checkRenamedContainers finds containers whose addresses or ports are stored under a name that no container has. If
// another container has that name, the rename made room for a successor, which is meant to get them.
func checkRenamedContainers(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	exists := map[string]bool{poolstatus.NoName: true}
	for _, c := range f.Engine.Containers {
		exists[c.Name] = true
	}
	for _, c := range f.Engine.Containers {
		if swarmTaskName().MatchString(c.Name) {
			continue
		}
		for _, p := range f.Plugins {
			names := slices.Concat(namesOfPorts(p, c), f.namesOfAddresses(p, c))
			names = slices.DeleteFunc(names, func(name string) bool { return exists[name] })
			slices.Sort(names)
			names = slices.Compact(names)
			if len(names) != 1 { // With several, a guess could hand over another container's address.
				continue
			}
			finding := health.ContainerRenamed.Of("container "+c.Name, "its addresses or ports are kept for %s", names[0]).About(c.ID)
			list = append(list, finding.Doing("weft address rename %s %s", names[0], c.Name))
		}
	}
	return list
}

// namesOfPorts returns the names under which a running container's ports of `weft publish` are saved.
func namesOfPorts(p Plugin, c engine.Container) (names []string) {
	for _, e := range p.Endpoints {
		if e.PublishedFor != "" && slices.ContainsFunc(c.Endpoints, func(own engine.Endpoint) bool { return own.ID == e.ID }) {
			names = append(names, e.PublishedFor)
		}
	}
	return names
}

// namesOfAddresses returns the names that keep a container's addresses, on the networks where its own name keeps none.
// Docker forgets the addresses of a stopped container, so the time of its exit identifies them.
func (f Facts) namesOfAddresses(p Plugin, c engine.Container) (names []string) {
	if f.Engine.MajorVersion() < 29 {
		return nil
	}
	exited := f.Stopped[c.ID].State.FinishedAt
	for _, e := range c.Endpoints {
		bindings := f.namesOnNetwork(p, e.NetworkName)
		if slices.ContainsFunc(bindings, func(n poolstatus.Name) bool { return n.Name == c.Name }) {
			continue
		}
		for _, n := range bindings {
			inUse := n.Held && n.Host == "" && (n.Address == e.IPv4 || n.Address == e.IPv6)
			releasedAtExit := !n.Held && !exited.IsZero() && n.Released.Sub(exited).Abs() < releaseDelay
			if inUse || releasedAtExit {
				names = append(names, n.Name)
			}
		}
	}
	return names
}

// namesOnNetwork returns the names in the plugin's pools that a network may have.
func (f Facts) namesOnNetwork(p Plugin, network string) (list []poolstatus.Name) {
	n, ok := f.weftNetwork(network)
	driver, _ := DriverOf(p, f.Drivers)
	if !ok || n.IPAM.Driver != driver {
		return nil
	}
	subnets := map[string]bool{}
	for _, c := range n.IPAM.Config {
		subnets[c.Subnet] = true
	}
	for _, pool := range p.Pools {
		leased := pool.DHCP != nil && n.IPAM.Options["dhcp"] != "" // Docker may know the subnet only as 0.0.0.0/0.
		if leased || subnets[pool.Pool] && pool.Tenant() == n.IPAM.Options["tenant"] {
			list = append(list, pool.Names...)
		}
	}
	return list
}
