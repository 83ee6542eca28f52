// Package portmove decides whether a published port could admit further clients on another network of its container, or
// on a network that was created again. Its functions are pure.
package portmove

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// Check returns an error if moving host ports to the endpoint e of network to could admit a client that network from
// kept out.
func Check(ports []record.PublishedPort, from, to record.Network, e record.Endpoint) error {
	widens := func(m record.Mapping) bool { return !wasOpen(m, to, ports) }
	// Ports of -p keep their host address, but those of `weft publish` get the network's.
	bindingApplies := to.Options.HostBinding.IsValid() || len(e.Added) > 0
	switch {
	case !slices.ContainsFunc(ports, OnHost):
		return errors.New("the former network opened them only at the container's own address")
	case bindingApplies && from.Options.HostBinding != to.Options.HostBinding:
		return errors.New("the remaining network has another host_binding_ipv4")
	case slices.ContainsFunc(e.Added, widens):
		return errors.New("a port of weft publish could open on a further host address")
	}
	return networkLimits(from).CheckMove(networkLimits(to))
}

// OnHost reports whether a port is published at an address of the host, and not only at the container's.
func OnHost(p record.PublishedPort) bool { return p.Host.IsValid() }

// wasOpen reports whether ports has a mapping of `weft publish` on every host address that it may get on network to.
func wasOpen(m record.Mapping, to record.Network, ports []record.PublishedPort) bool {
	openOn := func(host netip.Addr) bool {
		return slices.ContainsFunc(ports, func(p record.PublishedPort) bool {
			return p.Proto == m.Proto && p.Host.Addr() == host && p.Container.Port() == m.Port
		})
	}
	if host := cmp.Or(m.HostIP, to.Options.HostBinding); host.IsValid() {
		return openOn(host)
	}
	return openOn(netip.IPv4Unspecified()) && openOn(netip.IPv6Unspecified())
}

// Map returns the port map that requests exactly these host addresses and port numbers.
func Map(ports ...record.PublishedPort) (m publish.Map) {
	for _, p := range ports {
		m.Bindings = append(m.Bindings, plugin.PortBinding{
			Proto: uint8(p.Proto), Port: p.Container.Port(), More: p.More,
			HostIP: p.Host.Addr(), HostPort: p.Host.Port(), HostPortEnd: p.Host.Port(),
		})
	}
	return m
}

// Translatable returns the host ports that can lead to an endpoint. For the others, it lacks the IP family or NAT, so
// they would not be open after a restart of the container either.
func Translatable(ports []record.PublishedPort, n record.Network, e record.Endpoint) []record.PublishedPort {
	return slices.DeleteFunc(slices.Clone(ports), func(p record.PublishedPort) bool {
		wishes, err := Map(p).Wishes(n, e)
		return err != nil || len(wishes) == 0 || len(publish.Direct(wishes)) > 0
	})
}

// Unserved returns the ports for which open has no port with the same protocol, host address and container port. Host
// port numbers are not compared, because they may have been chosen anew.
func Unserved(ports, open []record.PublishedPort) []record.PublishedPort {
	type key struct {
		proto datapath.Proto
		host  netip.Addr
		port  uint16
	}
	keyOf := func(p record.PublishedPort) key { return key{p.Proto, p.Host.Addr(), p.Container.Port()} }
	served := map[key]bool{}
	for _, p := range open {
		served[keyOf(p)] = true
	}
	return slices.DeleteFunc(slices.Clone(ports), func(p record.PublishedPort) bool { return served[keyOf(p)] })
}

// Closed is the record of the ports that could not move to an endpoint. It only feeds the status.
type Closed struct {
	Version int
	Ports   []string // the result of Texts
}

// Texts returns the ports as they are written after -p.
func Texts(ports []record.PublishedPort) (texts []string) {
	for _, p := range ports {
		m := record.Mapping{Proto: p.Proto, HostIP: p.Host.Addr(), HostPort: p.Host.Port(), Port: p.Container.Port(), More: p.More}
		texts = append(texts, m.String())
	}
	return slices.Compact(texts) // Without a host address, both IP families read the same.
}
