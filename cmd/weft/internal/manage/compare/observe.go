package compare

import (
	"cmp"
	"context"
	"net/netip"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// Baseline is the state before the move. A stored journal may have none.
type Baseline struct {
	Networks  Networks               `json:"networks,omitempty"`
	Replicas  map[string]Observation `json:"replicas,omitempty"`
	Announced []string               `json:"announced,omitempty"` // the IDs of the changes that the user has read

	HostRoutes []HostRoute `json:"hostRoutes,omitempty"`
}

// Announce records that the user has read a change.
func (b *Baseline) Announce(c Change) { b.Announced = append(b.Announced, c.id()) }

// Observation is the state of a running container. A map is nil if it could not be read.
type Observation struct {
	Ports  listeners       `json:"ports"`
	Links  map[string]link `json:"links"`  // by network
	Routes [2]string       `json:"routes"` // the networks of the default routes, for IPv4 and IPv6
}

type link struct {
	Name string `json:"name"`
	MTU  int    `json:"mtu"`
}

// outside has an address of each IP family whose route stands for the default route. Nothing is sent there.
var outside = [2]netip.Addr{rtnl.Internet4, rtnl.Internet6}

// otherInterface stands for an interface on none of a container's networks, such as its own tunnel.
const otherInterface = "another interface"

// observe returns the state of the running containers that have networks of their own, by name.
func (sc Scope) observe(ctx context.Context, containers []engine.Container, networks Networks) map[string]Observation {
	published := sc.publishedPorts(ctx)
	all := map[string]Observation{}
	for _, c := range sc.members(containers) {
		if c.State.Status != "running" || len(c.service.Attachments) == 0 {
			continue
		}
		o := Observation{Ports: listenersOf(c.Container, published)}
		if sc.Superuser {
			o.Links, o.Routes = linksAndRoutes(ctx, c.Container)
		}
		for family, network := range o.Routes {
			if networks[network].Internal { // Docker 20.10 gives these a default route that leads nowhere.
				o.Routes[family] = ""
			}
		}
		all[c.Name] = o
	}
	return all
}

// linksAndRoutes reads the container's network namespace. It returns no links if the container has ended meanwhile.
func linksAndRoutes(ctx context.Context, c engine.Container) (links map[string]link, routes [2]string) {
	ns, err := nettrace.Of(c.State.Pid)
	if err != nil {
		return nil, routes
	}
	defer ns.Close()
	links = map[string]link{}
	for family, to := range outside {
		view, err := ns.View(ctx, netip.Addr{}, to)
		if err != nil {
			return nil, routes
		}
		if view.Route.Error == "" {
			routes[family] = otherInterface
		}
		for _, endpoint := range c.Endpoints {
			name := endpoint.NetworkName
			l, found := view.With(cmp.Or(endpoint.IPv4, endpoint.IPv6))
			if !found {
				continue
			}
			links[name] = link{l.Name, l.MTU}
			if l.Index == view.Route.Link {
				routes[family] = name
			}
		}
	}
	return links, routes
}

// observedChanges compares two states of a service's container.
func (s Service) observedChanges(old, now Observation) []Change {
	list := portChanges(s.Name, old.Ports, now.Ports)
	if old.Links == nil || now.Links == nil {
		return list
	}
	for _, network := range s.networks() {
		from, to := old.Links[network], now.Links[network]
		if from.Name == "" || to.Name == "" {
			continue
		}
		if from.MTU != to.MTU {
			list = append(list, mtuChange(network, from.MTU, to.MTU))
		}
		random := len(s.networks()) > 1 && s.Attachments[network].InterfaceName == "" // Docker numbers them anew at each start.
		if from.Name != to.Name && !random {
			list = append(list, interfaceChange(s.Name, network, from.Name, to.Name))
		}
	}
	for family, from := range old.Routes {
		to := now.Routes[family]
		// Docker's gateway bridge follows from the options, and a container's own tunnel may not be up yet.
		explained := from == otherInterface || to == otherInterface && from != ""
		if from != to && !explained {
			opens := from == "" && !s.ManagesRoutes && !s.Privileged
			list = append(list, routeChange(s.Name, from, to, effectOf(opens, to == "")))
		}
	}
	return list
}

// hostMTU returns the MTU of the host's way to the outside, or 0 if it is not known.
func (sc Scope) hostMTU(ctx context.Context) int {
	if !sc.Superuser {
		return 0
	}
	ns, err := nettrace.Here()
	if err != nil {
		return 0
	}
	defer ns.Close()
	view, err := ns.View(ctx, netip.Addr{}, outside[0])
	if err != nil {
		return 0
	}
	l, _ := view.Link(view.Route.Link)
	return l.MTU
}
