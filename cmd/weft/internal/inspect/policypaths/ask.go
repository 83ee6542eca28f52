package policypaths

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// Ask answers `weft policy test`. A connection is allowed if any of its paths is open.
func (h Host) Ask(q matrix.Question) (a matrix.Answer, err error) {
	from, to := h.resolve(q.From), h.resolve(q.To)
	resolved := q
	resolved.From, resolved.To = from.word, to.word
	if a, err = matrix.Ask(h.policies, resolved); err != nil {
		return a, err
	}
	x := query{h, resolved, from, to}
	a = x.withPaths(a)
	a.From, a.To = q.From, q.To
	a.Notes = slices.Concat(from.notes, to.notes, a.Notes, h.emptyGroups(a.Network, resolved))
	return a, nil
}

// emptyGroups returns a note if a question has a group of a network that no container has.
func (h Host) emptyGroups(network string, q matrix.Question) []string {
	for _, n := range h.policies {
		empty, _ := n.Empty() // matrix.Ask has already parsed the policy.
		empty = slices.DeleteFunc(empty, func(group string) bool { return group != q.From && group != q.To })
		if n.Title() == network && len(empty) > 0 {
			return []string{policy.Unused(empty)}
		}
	}
	return nil
}

// end is one side of a question.
type end struct {
	word       string       // the word for package matrix
	containers []Container  // the containers of this host that it stands for
	isGroup    bool         // whether it stands for containers of other hosts too
	outside    policy.Party // the party, if it is this host or an outside address
	notes      []string
}

func (e end) isOutside() bool { return e.outside.Host || e.outside.Addr.IsValid() }

// resolve finds what a word stands for. The name of a service stands for its containers if no container has that group.
func (h Host) resolve(word string) end {
	e := end{word: word}
	var members []matrix.Member
	for _, n := range h.policies {
		members = append(members, n.Members...)
	}
	if e.containers = h.with(members, func(m matrix.Member) bool { return m.Matches(word) }); len(e.containers) > 0 {
		return e
	}
	if party, isOutside := matrix.Outside(h.policies, word); isOutside {
		e.outside = party
		return e
	}
	isInGroup := func(m matrix.Member) bool { return m.IsIn(word) }
	if slices.ContainsFunc(members, func(m matrix.Member) bool { return isInGroup(m) || m.Matches(word) }) {
		e.containers, e.isGroup = h.with(members, isInGroup), true
		return e
	}
	for _, c := range h.Containers {
		if (matrix.Member{Names: []string{c.Name}}).IsCalled(word, c.service()) {
			note := fmt.Sprintf("no container has the group %s, so this is the verdict for the container %s", word, c.Name)
			return end{word: c.Name, containers: []Container{c}, notes: []string{note}}
		}
	}
	return e
}

// with returns the containers of the members that a function selects.
func (h Host) with(members []matrix.Member, selects func(matrix.Member) bool) []Container {
	selected := map[string]bool{}
	for _, m := range members {
		selected[m.Endpoint] = m.Endpoint != "" && selects(m)
	}
	return slices.DeleteFunc(slices.Clone(h.Containers), func(c Container) bool {
		return !slices.ContainsFunc(c.Links, func(l Link) bool { return selected[l.ID] })
	})
}

// query is a question with its ends.
type query struct {
	Host
	matrix.Question
	from, to end
}

// withPaths corrects the answer of the policies by the paths that the containers really have.
func (x query) withPaths(byPolicies matrix.Answer) matrix.Answer {
	if a, isPublished := x.atPublishedPort(); isPublished {
		return a
	}
	if len(x.to.containers) == 1 && !x.to.isGroup {
		for _, l := range x.to.containers[0].Links {
			if a, isNamed := x.byPortRules(x.to.containers[0], l); isNamed {
				return a
			}
		}
	}
	paths := x.paths(byPolicies)
	open := slices.IndexFunc(paths, func(a matrix.Answer) bool { return a.Allowed })
	switch {
	case byPolicies.Allowed && open < 0 && len(paths) > 0 && !x.from.isGroup && !x.to.isGroup:
		return paths[0]
	case byPolicies.Allowed:
		byPolicies.Notes = x.routeNotes()
		return byPolicies
	case open >= 0:
		a := paths[open]
		a.Notes = slices.Insert(a.Notes, 0, fmt.Sprintf("other paths are refused by %s (network %s)", byPolicies.By, byPolicies.Network))
		if x.Port != datapath.DNSPort { // Docker's resolver needs no route.
			a.Notes = append(a.Notes, x.routeNotes()...)
		}
		return a
	}
	return byPolicies
}

// paths returns the verdict of each path.
func (x query) paths(byPolicies matrix.Answer) (paths []matrix.Answer) {
	for _, c := range x.from.containers {
		for _, l := range c.Links {
			if x.to.isOutside() {
				paths = append(paths, x.outThrough(c, l))
			} else if l.NetworkName != byPolicies.Network && !byPolicies.Allowed {
				paths = append(paths, x.within(l)...)
			}
		}
		paths = append(paths, x.dnsPaths(c, byPolicies.Network)...)
	}
	for _, c := range x.to.containers {
		for _, l := range c.Links {
			if x.from.isOutside() {
				paths = append(paths, x.inThrough(c, l)...)
			}
		}
	}
	return paths
}

// ask returns the verdict of the policies for two other words. An error counts as a refusal.
func (x query) ask(from, to string) matrix.Answer {
	q := x.Question
	q.From, q.To = from, to
	a, _ := matrix.Ask(x.policies, q)
	return a
}

func allowedBy(by string, l Link) matrix.Answer {
	return matrix.Answer{Network: l.NetworkName, Allowed: true, By: by}
}

const withoutPolicy = "a network that no policy of this plugin covers"

// within returns the paths from a link to the servers on its network.
func (x query) within(l Link) (paths []matrix.Answer) {
	for _, server := range x.to.containers {
		switch there, found := server.linkTo(l.Network); {
		case !found, there.ID == l.ID, l.Docker.Options[plugin.OptionICC] == "false":
		case l.isWefts():
			paths = append(paths, x.ask(l.ID, there.ID))
		default:
			paths = append(paths, allowedBy(withoutPolicy, l))
		}
	}
	return paths
}

// outThrough returns the verdict of the path from a link to the outside.
func (x query) outThrough(c Container, l Link) matrix.Answer {
	isPublic := !x.to.outside.Host && !policy.Private(x.to.outside.Addr)
	refused := func(by string) matrix.Answer { return matrix.Answer{Network: l.NetworkName, By: by} }
	isInternal := l.Docker.Internal || l.Status.Egress == record.EgressNone
	switch gateway := l.Status.Options["egress"]; {
	case x.to.outside.Host && !l.meetsHost():
		return refused("the lack of host_access=true")
	case x.to.outside.Host && !x.isGatewayOf(l) && !l.isOnLAN() && !slices.ContainsFunc(c.Links, Link.hasGateway) && !l.hasRoutes():
		return refused("the lack of a default route")
	case isInternal && !x.to.outside.Host && (isPublic || !l.isOnLAN()):
		return refused("--internal or egress=none")
	case isPublic && (l.Own.PrivateOnly || l.Docker.Driver == "bridge" && slices.ContainsFunc(c.Links, Link.isBehindGateway)):
		return refused("the egress gateway of its other network")
	case !l.isWefts():
		return allowedBy(withoutPolicy, l)
	case gateway != "":
		return matrix.Answer{Network: l.NetworkName, Allowed: isPublic, By: "egress=" + gateway}
	}
	return x.ask(l.ID, x.To)
}

func (l Link) isBehindGateway() bool { return l.Status.HasEgressGateway() && !l.Own.EgressGateway }

// hasRoutes reports whether the link gives the container routes besides a default route.
func (l Link) hasRoutes() bool {
	return l.Docker.Options["routes"] != "" || l.Status.Options["egress_allow"] != ""
}

// meetsHost reports whether the container and this host reach each other on the link.
func (l Link) meetsHost() bool { return !l.isOnParent() || l.Status.Options["host_access"] == "true" }

// inThrough returns the paths from the outside to a container's link.
func (x query) inThrough(c Container, l Link) (paths []matrix.Answer) {
	isDirect := l.isOnLAN() || l.isUnprotected()
	if x.from.outside.Host {
		isDirect = l.meetsHost()
	}
	switch rules := c.portRules(l); {
	case l.hasDockerPorts() && hasPort(c.dockerPorts(), x.Proto, x.Port):
		return append(paths, allowedBy("Docker, which publishes this port of "+c.Name, l))
	case !l.isWefts() && isDirect:
		return append(paths, allowedBy(withoutPolicy, l))
	case len(l.Own.Ports) > 0 && rules.Names(x.Proto, x.Port) && (isDirect || hasPort(l.ports(), x.Proto, x.Port)):
		verdict, network := rules.Decide(x.from.outside, x.Proto, x.Port)
		paths = append(paths, matrix.Answer{Network: network, Allowed: verdict.Allowed, By: verdict.By})
		if !l.isOnLAN() || x.from.outside.Host { // Other devices of a LAN need no published port.
			return paths
		}
	case !isDirect && !hasPort(l.ports(), x.Proto, x.Port):
		return nil
	}
	return append(paths, x.ask(x.From, l.ID))
}

// dnsPaths returns the paths of a container's DNS queries that pass the policy of a network, which is given by its name.
func (x query) dnsPaths(c Container, network string) (paths []matrix.Answer) {
	at := slices.IndexFunc(c.Links, func(l Link) bool { return l.NetworkName == network })
	if x.Port != datapath.DNSPort || x.Proto == datapath.SCTP || !x.to.isOutside() || at < 0 {
		return nil
	}
	l := c.Links[at]
	if x.isGatewayOf(l) && !l.ClosesDNS() && l.hasOwnEgress() && l.Status.Options["egress_allow"] == "" {
		return append(paths, allowedBy("the gateway, which always serves DNS", l))
	}
	if !c.resolvesFromHost() {
		return nil
	}
	a := allowedBy("Docker's resolver, which asks this host's DNS servers for "+c.Name, l)
	a.Notes = []string{"to close that path, " + c.howToCloseDNS(l)}
	return append(paths, a)
}

// isGatewayOf reports whether the question leads to this host at its address on a link.
func (x query) isGatewayOf(l Link) bool {
	return x.To == "host" || slices.ContainsFunc(l.Status.Subnets, func(s status.Subnet) bool { return s.Gateway == x.To })
}

// atPublishedPort answers a question about a port of this host that leads to a container.
func (x query) atPublishedPort() (a matrix.Answer, isPublished bool) {
	if !x.to.outside.Host || x.from.isOutside() {
		return a, false
	}
	for _, server := range x.Containers {
		for _, l := range server.Links {
			for _, p := range l.ports() {
				if port := p.First + (x.Port - p.hostPort); p.hostPort != 0 && p.hostPort <= x.Port && p.has(x.Proto, port) {
					return x.askPublished(server, l, port), true
				}
			}
		}
	}
	return a, false
}

// byPortRules returns the verdict for a container that shares no network with the server, if the server publishes the port
// on a link, and the policy of another of its networks names it. That container is an outside client.
func (x query) byPortRules(server Container, l Link) (a matrix.Answer, isNamed bool) {
	rules := server.portRules(l)
	if len(x.from.containers) != 1 || !hasPort(l.ports(), x.Proto, x.Port) || !rules.Names(x.Proto, x.Port) {
		return a, false
	}
	client := x.from.containers[0]
	isShared := func(own Link) bool {
		return slices.ContainsFunc(server.Links, func(l Link) bool { return l.Network == own.Network })
	}
	if slices.ContainsFunc(client.Links, isShared) {
		return a, false
	}
	if a = x.ask(x.From, "lan"); !a.Allowed {
		return a, true
	}
	verdict, network := rules.Decide(policy.Party{Addr: cmp.Or(client.Links[0].IPv4, client.Links[0].IPv6)}, x.Proto, x.Port)
	return matrix.Answer{Network: network, Allowed: verdict.Allowed, By: verdict.By}, true
}

func (x query) askPublished(server Container, l Link, port uint16) matrix.Answer {
	note := fmt.Sprintf("port %d of this host leads to port %d of %s", x.Port, port, server.Name)
	x.Port = port
	a, isNamed := x.byPortRules(server, l)
	if !isNamed {
		a = x.ask(x.From, l.ID)
	}
	for _, client := range x.from.containers {
		for _, own := range client.Links { // The network through which the client sends must agree, if the server is on it.
			if shared, found := server.linkTo(own.Network); found && a.Allowed && own.Own.Gateway && !own.isOnLAN() {
				a = x.ask(x.From, shared.ID)
			}
		}
	}
	a.Notes = append(a.Notes, note)
	hasRoute := func(c Container) bool { return slices.ContainsFunc(c.Links, Link.hasGateway) }
	if !a.Allowed || len(x.from.containers) == 0 || slices.ContainsFunc(x.from.containers, hasRoute) {
		return a
	}
	if !slices.ContainsFunc(x.from.containers[0].Links, x.isGatewayOf) {
		a.Allowed, a.By = false, "the lack of a default route"
	}
	a.Notes = append(a.Notes, x.From+" has no default route, so of this host's addresses it reaches only its gateway's")
	return a
}

// routeNotes names the containers that may leave, but whose default route does not lead there.
func (x query) routeNotes() (notes []string) {
	if !x.to.isOutside() || x.To == "host" {
		return nil
	}
	for _, c := range x.from.containers {
		waits := func(l Link) bool { return l.Own.DNSAfterRestart == status.DNSOpens }
		switch {
		case slices.ContainsFunc(c.Links, Link.hasGateway):
		case slices.ContainsFunc(c.Links, waits):
			notes = append(notes, c.Name+" gets the default route for that at its next start")
		case !slices.ContainsFunc(c.Links, Link.hasRoutes):
			notes = append(notes, "Docker has given "+c.Name+" no default route, so it may reach only its own subnets")
		}
		for _, l := range c.Links {
			if l.Own.Gateway && l.hasGateway() && !x.outThrough(c, l).Allowed && len(c.Links) > 1 {
				notes = append(notes, fmt.Sprintf("%s has its default route on network %s, which refuses this, so ordinary programs fail", c.Name, l.NetworkName))
			}
		}
	}
	return notes
}
