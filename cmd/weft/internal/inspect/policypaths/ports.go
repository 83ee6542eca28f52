package policypaths

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// portRules returns the rules for the ports that the plugin publishes on a link, as the plugin applies them.
func (c Container) portRules(l Link) policy.PortRules {
	rules := policy.PortRules{Own: l.membership(), Unprotected: l.isUnprotected() || l.isOnExistingBridge()}
	if l.Status.Options["publish"] == string(record.PublishAll) {
		return rules
	}
	for _, other := range c.Links {
		if other.ID != l.ID && other.hasOwnEgress() {
			rules.Others = append(rules.Others, other.membership())
		}
	}
	return rules
}

// Port is a range of a container's ports that one network publishes, and the policy of another names.
type Port struct {
	policy.Ports
	Container Container
	Publisher Link
}

// String returns the ports as a rule has them.
func (p Port) String() string {
	if p.First == p.Last {
		return fmt.Sprintf("%s %d", policy.ProtocolName(p.Proto), p.First)
	}
	return fmt.Sprintf("%s %d-%d", policy.ProtocolName(p.Proto), p.First, p.Last)
}

// overlap returns the ports that two ranges share.
func overlap(a, b policy.Ports) (shared policy.Ports, found bool) {
	shared = policy.Ports{Proto: a.Proto, First: max(a.First, b.First), Last: min(a.Last, b.Last)}
	return shared, a.Proto == b.Proto && shared.First <= shared.Last
}

// appendShared adds the parts of the published ports that are in the named ranges.
func appendShared(list []Port, at Port, published []publishedPort, named []policy.Ports) []Port {
	for _, p := range published {
		for _, x := range named {
			shared, found := overlap(p.Ports, x)
			isListed := func(known Port) bool { return known.Ports == shared && known.Container.ID == at.Container.ID }
			if found && !slices.ContainsFunc(list, isListed) {
				at.Ports = shared
				list = append(list, at)
			}
		}
	}
	return list
}

// NamedPorts returns the ports that the plugin publishes on one network, under the policy of another.
func (h Host) NamedPorts() (list []Port) {
	for _, c := range h.Containers {
		for _, l := range c.Links {
			list = appendShared(list, Port{Container: c, Publisher: l}, l.ports(), c.portRules(l).NamedRanges())
		}
	}
	return list
}

// NamedBy returns the names of the other networks whose policies name the port.
func (p Port) NamedBy() (networks []string) {
	for _, m := range p.Container.portRules(p.Publisher).Others {
		if m.Names(p.Proto, p.First) {
			networks = append(networks, m.Network)
		}
	}
	return networks
}

// DiffersFromOwnPolicy reports whether a client gets another verdict than the publishing network's policy alone would give.
func (p Port) DiffersFromOwnPolicy() bool {
	rules := p.Container.portRules(p.Publisher)
	alone := policy.PortRules{Own: rules.Own}
	return p.opens(rules, alone) || p.opens(alone, rules)
}

// opens reports whether a client is refused under one set of rules, and allowed under the next.
func (p Port) opens(before, after policy.PortRules) bool {
	return slices.ContainsFunc(slices.Concat(before.SampleClients(), after.SampleClients()), func(client policy.Party) bool {
		was, _ := before.Decide(client, p.Proto, p.First)
		then, _ := after.Decide(client, p.Proto, p.First)
		return !was.Allowed && then.Allowed
	})
}

// OpenedPorts returns the ports that a network's next policy would open by no longer naming them: they would follow the
// container's other network.
func (h Host) OpenedPorts(network string, next policy.Policy) (list []Port) {
	for _, p := range h.NamedPorts() {
		l, isOnNetwork := p.Container.linkTo(network)
		if !isOnNetwork {
			continue
		}
		changed := Host{Containers: []Container{p.Container}}.WithPolicy(network, next).Containers[0]
		then, _ := changed.linkTo(network)
		publisher, _ := changed.linkTo(p.Publisher.Network)
		before, after := p.Container.portRules(p.Publisher), changed.portRules(publisher)
		for _, dropped := range then.membership().Unnamed(p.Ports) {
			p.Ports = dropped
			opensByOwnRule := l.ID == publisher.ID && p.opens(policy.PortRules{Own: before.Own}, policy.PortRules{Own: after.Own})
			if p.opens(before, after) && !opensByOwnRule {
				list = append(list, p)
			}
		}
	}
	return list
}

// Follows returns the name of the network that decides about the port if the given one does not.
func (p Port) Follows(network string) string {
	if p.Publisher.Network != network {
		return p.Publisher.NetworkName
	}
	return strings.Join(p.NamedBy(), " and ")
}

// Receiver returns the word by which a rule of a network names the port's container.
func (p Port) Receiver(network string) string {
	if l, _ := p.Container.linkTo(network); len(l.Own.Groups) > 0 {
		return l.Own.Groups[0]
	}
	return "*"
}

// PortsPastPolicy returns the ports that the policy of a link names and refuses to some client, but that are published
// where the plugin cannot apply it: by Docker, or with publish=all.
func (c Container) PortsPastPolicy(l Link) (list []Port) {
	if !l.hasOwnEgress() {
		return nil
	}
	named := l.membership().NamedPorts()
	for _, other := range c.Links {
		switch at := (Port{Container: c, Publisher: other}); {
		case other.Status.Options["publish"] == string(record.PublishAll):
			list = appendShared(list, at, other.ports(), named)
		case other.hasDockerPorts():
			list = appendShared(list, at, c.dockerPorts(), named)
		}
	}
	return slices.DeleteFunc(list, func(p Port) bool { return !p.opens(policy.PortRules{Own: l.membership()}, policy.PortRules{}) })
}

// hasDockerPorts reports whether Docker can publish ports through the link.
func (l Link) hasDockerPorts() bool {
	return !l.isWefts() && !l.Docker.Internal && !l.isOnParent() || l.Status.Egress == record.EgressEngine
}
