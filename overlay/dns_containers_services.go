package overlay

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/resolver"
	"github.com/weftnet/weft/internal/swarm"
)

// Docker's DNS knows only the containers of its own host. It forwards other queries, from inside the container, to the
// DNS servers that the user set. With -o dns=true, each host answers at the network's gateway address, so that the
// setting is the same on all hosts.

// checkDNS rejects dns=true on networks where it cannot work.
func checkDNS(n record.Network) error {
	gateway := func(s record.Subnet) bool { return s.Gateway.IsValid() }
	switch {
	case !n.Options.DNS:
		return nil
	case swarm.IsNetwork(n.ID):
		return errors.New("option dns: has no effect in a swarm, where Docker's DNS knows the containers of all nodes; remove it")
	case !slices.ContainsFunc(n.Subnets, gateway):
		return errors.New("option dns: the host answers at the gateway's address, and the network has none; add --gateway")
	case len(n.Options.EgressAllow) > 0:
		return errors.New("option dns: conflicts with egress_allow, which answers all DNS questions itself and knows no containers of other hosts; remove one of the two")
	}
	return nil
}

// admitDNS rejects dns=true if this host cannot ask the engine for the names of its containers.
func (c *Cluster) admitDNS(n record.Network) error {
	if n.Options.DNS && c.c.ask() == nil {
		return errors.New("option dns: only Docker knows the names of containers; disable the plugin, run docker plugin set weft:latest engine.source=/var/run/docker.sock, and enable it")
	}
	return nil
}

// listener identifies a resolver by its address and its network's ID. The VNI is not enough: a later network with the
// same VNI may be internal.
type listener struct {
	network string
	at      netip.Addr
}

// runResolvers answers the DNS questions of this host's containers.
func (c *Cluster) runResolvers(ctx context.Context) error {
	running := map[listener]func(){}
	var g sync.WaitGroup
	defer g.Wait()
	for {
		want := c.listeners()
		for p, stop := range running {
			if _, ok := want[p]; !ok {
				stop()
				delete(running, p)
			}
		}
		for p, n := range want {
			if running[p] == nil {
				one, stop := context.WithCancel(ctx)
				ended := make(chan struct{})
				running[p] = func() { stop(); <-ended } // the next one may need the address
				g.Go(func() { defer close(ended); c.resolve(one, p, n) })
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.gateways:
		}
	}
}

// listeners returns the resolvers that this host needs, with their networks.
func (c *Cluster) listeners() map[listener]record.Network {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[listener]record.Network{}
	for _, n := range c.networks {
		for _, s := range n.rec.Subnets {
			if n.rec.Options.DNS && s.Gateway.IsValid() {
				all[listener{n.rec.ID, s.Gateway.Addr()}] = n.rec
			}
		}
	}
	return all
}

// resolvePause is the wait before a resolver tries to listen again: the bridge may not have its address yet.
const resolvePause = time.Second

// resolve runs one resolver until ctx ends.
func (c *Cluster) resolve(ctx context.Context, p listener, n record.Network) {
	config := c.answers(n)
	config.At = netip.AddrPortFrom(p.at, resolver.Port)
	log, last := c.c.Log.WithField("network", n.ID), ""
	config.Outdated = sync.OnceFunc(func() {
		log.Warn("DNS for containers: the host's resolvers do not answer, and it has replaced /etc/resolv.conf since the plugin started; restart the plugin, which reads the old file until then")
	})
	for ctx.Err() == nil {
		if err := resolver.Run(ctx, config); err != nil && err.Error() != last {
			last = err.Error()
			log.WithError(err).Warn("DNS for containers: not answered; trying again")
		}
		select {
		case <-ctx.Done():
		case <-time.After(resolvePause):
		}
	}
}

// answers returns the resolver configuration for a network's local containers. As with Docker's own DNS, a container
// resolves the names on all networks that it is attached to.
func (c *Cluster) answers(n record.Network) resolver.Config {
	return resolver.Config{
		Link:    c.backend.Network(n).Bridges[0].Name,
		Forward: n.Options.Egress != record.EgressNone,
		Asks: func(a netip.Addr) bool { // containers on other hosts ask there
			v := c.table.View(n.VNI)
			_, there := v.Stations[a]
			_, elsewhere := v.Neighbors[a]
			return there && !elsewhere
		},
		Find: func(name string, from netip.Addr) ([]netip.Addr, bool) {
			for _, known := range c.networksOf(n.VNI, from) {
				named := c.table.View(known.rec.VNI).Named
				if list, ok := named[name]; ok {
					return list, true
				}
				if list, ok := named[strings.TrimSuffix(name, "."+known.title)]; ok {
					return list, true
				}
			}
			return nil, false
		},
		Name: func(a, from netip.Addr) (string, bool) {
			for _, known := range c.networksOf(n.VNI, from) {
				if _, ok := known.rec.Subnet(a); !ok {
					continue
				}
				names := c.table.View(known.rec.VNI).Names[a]
				if len(names) == 0 {
					return "", true
				}
				return strings.TrimSuffix(names[0]+"."+known.title, "."), true
			}
			return "", false
		},
	}
}

// namedNetwork is a network with its name in this host's engine, in lower case. The name is "" if unknown.
type namedNetwork struct {
	rec   record.Network
	title string
}

// networksOf returns the networks of the local container that has address a on network vni, starting with that
// network.
func (c *Cluster) networksOf(vni uint32, a netip.Addr) (list []namedNetwork) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := c.networks[vni]
	if first == nil {
		return nil
	}
	var asks Task
	for id, e := range first.endpoints {
		if e.Addr(record.FamilyOf(a)) == a {
			asks = first.tasks[id]
		}
	}
	list = []namedNetwork{{rec: first.rec}}
	for _, t := range first.tasks { // the engine may not list the container that asks yet
		list[0].title = strings.ToLower(t.Network)
	}
	for _, other := range slices.Sorted(maps.Keys(c.networks)) {
		for _, t := range c.networks[other].tasks {
			if other != vni && t.Container != "" && t.Container == asks.Container {
				list = append(list, namedNetwork{c.networks[other].rec, strings.ToLower(t.Network)})
			}
		}
	}
	return list
}
