package restore

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// Lost returns the engine's networks that use the plugin as network or IPAM driver, oldest first. plugin is the
// plugin's name in the engine. The Restorer skips what the plugin still knows.
func Lost(ctx context.Context, e *engine.Engine, plugin string) (list []Network, err error) {
	known := map[string]engine.Container{}
	for _, n := range e.Networks {
		if n.ConfigOnly || n.Driver != plugin && n.IPAM.Driver != plugin {
			continue
		}
		x := Network{Network: n, Plugin: plugin}
		for _, c := range e.Containers {
			if c.State.Status != "running" && c.State.Status != "paused" {
				continue // after a power cut, the engine still lists the endpoints of stopped containers
			}
			for _, ep := range c.Endpoints {
				if ep.Network != n.ID || ep.ID == "" {
					continue
				}
				if _, ok := known[c.ID]; !ok {
					if known[c.ID], err = e.Inspect(ctx, c.ID); err != nil {
						return nil, err
					}
				}
				r := known[c.ID]
				if i := slices.IndexFunc(r.Endpoints, func(o engine.Endpoint) bool { return o.ID == ep.ID }); i >= 0 {
					ep = r.Endpoints[i]
				}
				x.Containers = append(x.Containers, Container{Name: c.Name, Sandbox: r.SandboxKey, Named: e.MajorVersion() >= 29,
					Exit: slices.Contains(e.GatewayEndpoints(r), ep.ID), Ports: r.PortsToPublish(), AutoRemove: r.HostConfig.AutoRemove, Endpoint: ep})
			}
		}
		if n.Scope == "swarm" && len(x.Containers) == 0 {
			continue // the engine itself creates a swarm network when its first container starts on this node
		}
		x.findClashes()
		list = append(list, x)
	}
	slices.SortStableFunc(list, func(a, b Network) int { return a.Created.Compare(b.Created) })
	return list, nil
}

// findClashes sets Container.Clash for containers with the same address. Only one of two such containers can be
// restored, and restarting the other would release the restored container's address.
func (n Network) findClashes() {
	at := map[netip.Addr]int{}
	for i, c := range n.Containers {
		for _, a := range c.addrs() {
			j, ok := at[a.Addr()]
			at[a.Addr()] = i
			if !ok {
				continue
			}
			first, second := n.Containers[j], c
			if second.isStatic(a.Addr()) { // the container with the static address must start first
				first, second = second, first
			}
			say := fmt.Sprintf("containers %s and %s have the same address, %s; type docker stop %[1]s %[2]s, then docker start %[1]s %[2]s",
				first.Name, second.Name, a.Addr())
			if remedy.IsTask(first.Name) || remedy.IsTask(second.Name) {
				one, other := remedy.Start(first.Name), remedy.Start(second.Name)
				say = fmt.Sprintf("containers %s and %s have the same address, %s; %s; type docker stop %[1]s %[2]s, then %[5]s; %[6]s",
					first.Name, second.Name, a.Addr(), cmp.Or(one.Caution, other.Caution), one.Command, other.Command)
			}
			if first.AutoRemove || second.AutoRemove {
				say = fmt.Sprintf("containers %s and %s have the same address, %s; save their data, because a stop deletes a container with --rm; "+
					"then stop both, and run them again in this order", first.Name, second.Name, a.Addr())
			}
			if second.isStatic(a.Addr()) {
				say = fmt.Sprintf("containers %s and %s have the same address, %s; create one of them again with another one",
					first.Name, second.Name, a.Addr())
			}
			n.Containers[i].Clash, n.Containers[j].Clash = say, say
		}
	}
}

// isStatic reports whether the user chose the address.
func (c Container) isStatic(a netip.Addr) bool {
	u := c.IPAMConfig
	return a.Is4() && u.IPv4Address != "" || a.Is6() && u.IPv6Address != ""
}
