package explain

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// askContainer examines the path to a container of this host, and then whether the sender finds it by its name.
func askContainer(ctx context.Context, src Sources, q Question, receiver *engine.Container) (Answer, error) {
	a, err := askPath(ctx, src, q)
	if err != nil || !a.Reachable || q.To != receiver.Name && q.To != receiver.Service {
		return a, err
	}
	l, err := lookUp(ctx, src, q)
	if l == nil || err != nil {
		return a.withoutLookup(err), ctx.Err()
	}
	if !l.leadsTo(receiver) {
		return a.stoppedBy(l.containerCause(receiver, a.ToAddress)), nil
	}
	a = a.withLookup(l)
	if receiver.Service == "" || receiver.Service == q.To || a.Differs != "" || receiver.Project.Name != l.sender.Project.Name {
		return a, nil
	}
	q.To = receiver.Service // programs use the service's name, while `docker ps` shows the container's
	if l, _ = lookUp(ctx, src, q); l != nil && len(l.Addrs) == 0 {
		c := l.containerCause(receiver, a.ToAddress)
		a.Differs, a.Do = c.why, c.do
	}
	return a, nil
}

// askName examines a name that no container of this host has: a site, an alias, or a container of another host.
func askName(ctx context.Context, src Sources, q Question) (Answer, error) {
	if src.refusesName(q) { // the lookup would be recorded as a refusal
		return askPath(ctx, src, q)
	}
	l, lookupErr := lookUp(ctx, src, q)
	if l == nil || lookupErr != nil {
		a, err := askPath(ctx, src, q)
		return a.withoutLookup(lookupErr), err
	}
	if len(l.Addrs) > 0 {
		return askResolved(ctx, src, q, l)
	}
	if c := strandedCause(ctx, src.Engine, *l.sender); c != nil {
		return l.unprobed(q).stoppedBy(*c), nil
	}
	if c, ok := l.hostAliasCause(); ok {
		return l.unprobed(q).stoppedBy(c), nil
	}
	// Many DNS servers fail on a name without a dot, which is more likely a misspelled container.
	serverFails := l.Status != stubresolver.NotFound && (strings.Contains(q.To, ".") || l.queriesWeft())
	if !serverFails && !l.advertised {
		_, _, err := resolveReceiver(ctx, src.Engine, q, slices.ContainsFunc(l.networks, status.Network.HasEgressGateway))
		if err != nil {
			return Answer{}, QuestionError{l.withDNSHint(src, err)}
		}
	}
	return l.unprobed(q).stoppedBy(l.serverCause(ctx, src)), ctx.Err()
}

// askResolved examines the path to the address that the sender found.
func askResolved(ctx context.Context, src Sources, q Question, l *lookup) (Answer, error) {
	q.resolved = l.Addrs[0]
	if q.resolved.IsUnspecified() || q.resolved.IsLoopback() {
		why := fmt.Sprintf("it finds the name %s with the address %s, which leads to %s itself", l.Status, q.resolved, l.sender.Name)
		do := "check whether its DNS server blocks the name, and its --add-host"
		return l.unprobed(q).stoppedBy(cause{WrongAddress, l.name, why, do}), nil
	}
	a, err := askPath(ctx, src, q)
	return a.withLookup(l), err
}

// checkRemoteName checks that the sender finds a container of another host, which it reaches, by its name.
func checkRemoteName(ctx context.Context, src Sources, q Question, a Answer) Answer {
	if mayBeID(q.To) {
		return a
	}
	l, err := lookUp(ctx, src, q)
	if l == nil || err != nil {
		return a.withoutLookup(err)
	}
	if len(l.Addrs) > 0 {
		return a.withLookup(l)
	}
	a.To = l.unprobed(q).To
	if l.queriesWeft() {
		return a.stoppedBy(l.serverCause(ctx, src))
	}
	why := fmt.Sprintf("%s answers, but the name does not resolve: outside a swarm, Docker knows only this host's containers", a.ToAddress)
	do := fmt.Sprintf("run %s with --add-host %s:%s", l.sender.Name, l.name, a.ToAddress)
	if len(l.weftServers()) > 0 {
		do = fmt.Sprintf("run %s with --dns %s", l.sender.Name, l.advisedServer())
	} else if i := slices.IndexFunc(l.networks, func(n status.Network) bool { return n.Mode == record.ModeOverlay }); i >= 0 {
		do += "; or set --dns (Compose: dns) to the network's gateway, and on each host: " + netchange.AdviceFor(src.Engine, l.networks[i], "-o dns=true")
	}
	return a.stoppedBy(cause{NameUnknown, l.name, why, do})
}

// refusesName reports whether the receiver's name is a site's, and the sender has an egress_allow that lacks it.
func (src Sources) refusesName(q Question) bool {
	sender, _, _ := resolveSide(src.Engine, q.From) // Collect reports a wrong sender
	name := dnsName(q.To)
	if !strings.Contains(name, ".") || src.remoteAddress(q).IsValid() || src.mayNameContainer(name, sender.Endpoints) {
		return false
	}
	var known []status.Endpoint
	for _, h := range src.Hosts {
		known = append(known, h.Endpoints...)
	}
	for _, e := range sender.Endpoints {
		for _, n := range src.networksOf([]engine.Endpoint{e}) {
			if list := egressAllowOf(n); len(list) > 0 && !list.For(endpointStatus(known, e).Groups).Knows(name) {
				return true
			}
		}
	}
	return false
}

// mayNameContainer reports whether a name is CONTAINER.NETWORK on the network of one of the endpoints, or may be in
// that network's option names.
func (src Sources) mayNameContainer(name string, endpoints []engine.Endpoint) bool {
	hasNames := func(n status.Network) bool { return n.Options["names"] != "" }
	return endsInNetwork(name, endpoints) || slices.ContainsFunc(src.networksOf(endpoints), hasNames)
}

// endsInNetwork reports whether a name is NAME.NETWORK, with the network of one of the endpoints.
func endsInNetwork(name string, endpoints []engine.Endpoint) bool {
	name = strings.TrimSuffix(name, ".internal")
	return slices.ContainsFunc(endpoints, func(e engine.Endpoint) bool { return strings.HasSuffix(name, "."+strings.ToLower(e.NetworkName)) })
}

// unprobed returns the answer for a name that led to no probe.
func (l *lookup) unprobed(q Question) Answer {
	f := Facts{To: Side{Name: l.name}, Port: q.Port, UDP: q.UDP}
	return Answer{From: l.sender.Name, To: f.target()}
}

// withLookup adds a successful lookup as the first step.
func (a Answer) withLookup(l *lookup) Answer {
	found := fmt.Sprintf("finds the name %s %s: %s", l.name, l.Status, l.Addrs[0])
	a.Steps = slices.Insert(a.Steps, 0, Step{Where: a.From, Found: found})
	return a
}

// withoutLookup notes the error, if any, that prevented the lookup.
func (a Answer) withoutLookup(err error) Answer {
	if err != nil && a.Differs == "" {
		a.Differs = fmt.Sprintf("the name was not looked up in %s: %v", a.From, err)
	}
	return a
}

// stoppedBy replaces the verdict with a fault of the sender's lookup.
func (a Answer) stoppedBy(c cause) Answer {
	a.Reachable, a.Differs = false, ""
	a.Code, a.Culprit, a.Why, a.Do = c.code, c.culprit, c.why, c.do
	a.Steps = append(a.Steps, Step{Where: a.From, Found: c.why, Stops: true})
	return a
}

// leadsTo reports whether the lookup found an address of the receiver.
func (l *lookup) leadsTo(receiver *engine.Container) bool {
	if len(receiver.Endpoints) == 0 || usesHostNetwork(receiver) { // the engine does not list the addresses of a shared namespace
		return len(l.Addrs) > 0
	}
	return slices.ContainsFunc(receiver.Endpoints, func(e engine.Endpoint) bool {
		return slices.Contains(l.Addrs, e.IPv4) || slices.Contains(l.Addrs, e.IPv6)
	})
}
