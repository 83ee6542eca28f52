// Package policypaths finds the paths of a host's containers that one network's policy does not control: through a
// second network, through a port that is published there, and through Docker's resolver. The plugin sees only a part of
// these, so the commands ask Docker too. The package only reads.
//
// Entry points: [New], [Host.Ask], [Host.Notes], [Host.OpenedPorts].
package policypaths

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
)

// Sources is what the plugin and Docker say.
type Sources struct {
	Policies  []matrix.Network
	Networks  []status.Network
	Endpoints []status.Endpoint
	Engine    *engine.Engine // nil if Docker does not answer
	// Inspect returns the details of the container with an ID, or the zero value. Most containers need none.
	Inspect func(id string) engine.Container
	// EngineDNS has the servers of Docker's setting dns, and HostDNS those of the host's resolv.conf.
	EngineDNS []string
	HostDNS   []netip.Addr
}

// Inspector returns a [Sources.Inspect] that asks Docker once for each container.
func Inspector(ctx context.Context, e *engine.Engine) func(id string) engine.Container {
	known := map[string]engine.Container{}
	return func(id string) engine.Container {
		if _, isKnown := known[id]; !isKnown {
			known[id], _ = e.Inspect(ctx, id) // Without details, the container counts as having no --dns.
		}
		return known[id]
	}
}

// Host has the running containers that are on a network of the plugin.
type Host struct {
	policies   []matrix.Network
	Containers []Container
}

// Container is a running container with all its networks.
type Container struct {
	engine.Container
	Links []Link

	inspect            func(id string) engine.Container
	engineAsksFromHost bool
}

// Link is a container's connection to one network.
type Link struct {
	engine.Endpoint
	Docker engine.Network
	// The other fields are zero unless the network is the plugin's.
	Status status.Network
	Own    status.Endpoint
	Policy policy.Policy
}

// New combines the sources.
func New(s Sources) Host {
	h := Host{policies: s.Policies}
	if s.Engine == nil {
		return h
	}
	known := map[string]Link{} // by network ID
	for _, n := range s.Engine.Networks {
		known[n.ID] = Link{Docker: n}
	}
	for _, n := range s.Networks {
		known[n.ID] = Link{Docker: known[n.ID].Docker, Status: n}
	}
	for _, n := range s.Policies {
		l := known[n.ID]
		rules, _ := policy.Parse(n.Policy) // The plugin has already parsed the policy.
		l.Policy = rules.WithOnLink(n.OnLink)
		known[n.ID] = l
	}
	own := map[string]status.Endpoint{}
	for _, e := range s.Endpoints {
		own[e.ID] = e
	}
	for _, listed := range s.Engine.Containers {
		c := Container{Container: listed, inspect: s.Inspect, engineAsksFromHost: s.engineAsksFromHost()}
		for _, e := range listed.Endpoints {
			if l := known[e.Network]; e.ID != "" {
				l.Endpoint, l.Own = e, own[e.ID]
				c.Links = append(c.Links, l)
			}
		}
		if slices.ContainsFunc(c.Links, Link.isWefts) {
			h.Containers = append(h.Containers, c)
		}
	}
	slices.SortFunc(h.Containers, func(a, b Container) int { return strings.Compare(a.Name, b.Name) })
	return h
}

// WithPolicy returns the Host as it would be if a network had another policy.
func (h Host) WithPolicy(network string, p policy.Policy) Host {
	h.Containers = slices.Clone(h.Containers)
	for i, c := range h.Containers {
		h.Containers[i].Links = slices.Clone(c.Links)
		for j, l := range c.Links {
			if l.Network == network {
				h.Containers[i].Links[j].Policy = p.WithOnLink(l.Policy.OnLink)
			}
		}
	}
	return h
}

// linkTo returns the container's link to the network with an ID.
func (c Container) linkTo(network string) (l Link, found bool) {
	if i := slices.IndexFunc(c.Links, func(l Link) bool { return l.Network == network }); i >= 0 {
		return c.Links[i], true
	}
	return l, false
}

func (c Container) service() matrix.Service {
	return matrix.Service{Project: c.Project.Name, Name: c.Service}
}

// MissedDeny returns a deny rule of a link's policy that has the container's name or service as a group, if the container
// has no group. With one, the user has made a choice.
func (c Container) MissedDeny(l Link) (rule policy.Rule, group string, found bool) {
	if len(l.Own.Groups) > 0 {
		return rule, "", false
	}
	return matrix.Member{Names: []string{c.Name}, Groups: l.groups()}.MissedDeny(l.Policy, c.service())
}

func (l Link) isWefts() bool { return l.Own.ID != "" }

func (l Link) hasGateway() bool { return l.Gateway4+l.Gateway6 != "" }

// hasOwnEgress reports whether the plugin handles the network's traffic with the outside, and so applies its policy there.
func (l Link) hasOwnEgress() bool { return l.Status.Egress == record.EgressDriver }

// groups returns the container's groups, with its former ones.
func (l Link) groups() []string { return policy.JoinFormer(l.Own.Groups, l.Own.FormerGroups) }

func (l Link) membership() policy.Membership {
	return policy.Membership{Network: l.NetworkName, Policy: l.Policy, Groups: l.groups()}
}

// isOnParent reports whether the container has a macvlan or ipvlan interface.
func (l Link) isOnParent() bool {
	kinds := []string{record.ModeMacvlan, record.ModeIPvlan}
	return slices.Contains(kinds, l.Status.Mode) || slices.Contains(kinds, l.Docker.Driver)
}

func (l Link) isOnExistingBridge() bool { return l.isWefts() && l.Docker.Options["bridge"] != "" }

// isOnLAN reports whether the container shares its link with other devices.
func (l Link) isOnLAN() bool { return l.isOnParent() || l.isOnExistingBridge() }

// isUnprotected reports whether the host routes outside clients to all ports.
func (l Link) isUnprotected() bool {
	unprotected := string(record.GatewayUnprotected)
	return l.Status.Options["gateway_mode_ipv4"] == unprotected || l.Status.Options["gateway_mode_ipv6"] == unprotected
}

// publishedPort is a range of a container's ports that is published beyond the host's loopback addresses.
type publishedPort struct {
	policy.Ports
	hostPort uint16 // the host's port for the first one, or 0 if clients use the container's own address
}

func (p publishedPort) has(proto datapath.Proto, port uint16) bool {
	return p.Proto == proto && p.First <= port && port <= p.Last
}

// ports returns what the plugin publishes on the link.
func (l Link) ports() (list []publishedPort) {
	for _, p := range l.Own.Ports {
		host, _ := netip.ParseAddrPort(p.Host) // A port at the container's own address has none.
		proto, _, _ := matrix.ParsePorts([]string{p.Proto, "1"})
		if first := p.Container.Port(); !host.Addr().IsLoopback() {
			list = append(list, publishedPort{policy.Ports{Proto: proto, First: first, Last: first + p.More}, host.Port()})
		}
	}
	return list
}

// dockerPorts returns what Docker publishes for the container.
func (c Container) dockerPorts() (list []publishedPort) {
	if !slices.ContainsFunc(c.Links, Link.hasDockerPorts) {
		return nil
	}
	for key, bindings := range c.inspect(c.ID).Ports {
		number, protoName, _ := strings.Cut(key, "/")
		proto, port, err := matrix.ParsePorts([]string{protoName, number})
		for _, b := range bindings {
			host, _ := netip.ParseAddr(b.HostIP) // Without an address, the port is open at all.
			hostPort, _ := strconv.ParseUint(b.HostPort, 10, 16)
			if err == nil && hostPort != 0 && !host.IsLoopback() {
				list = append(list, publishedPort{policy.Ports{Proto: proto, First: port, Last: port}, uint16(hostPort)})
			}
		}
	}
	slices.SortFunc(list, func(a, b publishedPort) int {
		return cmp.Or(cmp.Compare(a.Proto, b.Proto), cmp.Compare(a.First, b.First))
	})
	return list
}

func hasPort(list []publishedPort, proto datapath.Proto, port uint16) bool {
	return slices.ContainsFunc(list, func(p publishedPort) bool { return p.has(proto, port) })
}
