package doctor

import (
	"fmt"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/policypaths"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// checkPolicyPaths finds the containers that a policy seems to restrict, and does not.
func checkPolicyPaths(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, c := range f.policyPaths(p).Containers {
			for _, l := range c.Links {
				list = append(list, f.pathFindings(c, l)...)
			}
		}
	}
	return list
}

func (f Facts) policyPaths(p Plugin) policypaths.Host {
	s := policypaths.Sources{
		Networks: p.Networks, Endpoints: p.Endpoints, Engine: f.Engine, EngineDNS: f.EngineConfig.DNS, HostDNS: f.hostDNS,
		Inspect: func(id string) engine.Container { return f.inspected[id] },
	}
	for id, text := range p.Policies {
		s.Policies = append(s.Policies, matrix.Network{ID: id, Policy: text})
	}
	return policypaths.New(s)
}

// pathFindings returns the findings about the policy of one of a container's networks.
func (f Facts) pathFindings(c policypaths.Container, l policypaths.Link) (list []health.Finding) {
	add := func(code health.Code, detail, do string) {
		list = append(list, code.Of("container "+c.Name+" on network "+l.NetworkName, "%s", detail).About(l.ID).Doing("%s", do))
	}
	if _, isInspected := f.inspected[c.ID]; isInspected && c.LeaksDNS(l) {
		add(health.DNSPastPolicy, "it has no --dns", l.OwnDNSAdvice("it")+"; then "+f.recreateContainerAdvice(c.Container))
	}
	if other, found := c.OtherWayOut(l); found && l.ClosesDNS() && l.Own.Gateway && c.KeepsRoute(l) {
		add(health.DefaultRouteClosed, "it keeps that route for its published ports, in place of that of "+other.NetworkName,
			"give network "+l.NetworkName+" `internal: true`, or give the container `gw_priority: 1` on "+other.NetworkName+"; then "+
				f.recreateContainerAdvice(c.Container))
	}
	if rule, group, found := c.MissedDeny(l); found {
		add(health.DenyMissesContainer, "deny "+rule.String(), remedy.ChooseGroup(group)+"; then "+f.recreateContainerAdvice(c.Container))
	}
	for _, port := range c.PortsPastPolicy(l) {
		add(health.PortPastPolicy, fmt.Sprintf("%s is published on %s", port, port.Publisher.NetworkName), publisherAdvice(port.Publisher, l))
	}
	return list
}

// publisherAdvice says how the ports that a container has on one network come under the policy of another.
func publisherAdvice(publisher, withPolicy policypaths.Link) string {
	byPriority := "give the container `gw_priority: 1` on " + withPolicy.NetworkName + " (Docker 28 or later), and create it again"
	if publisher.Docker.Driver != "bridge" || publisher.NetworkName == "bridge" {
		return byPriority
	}
	return byPriority + "; or move the other network to weft, which restarts its containers: weft migrate --network " + publisher.NetworkName
}

// recreateContainerAdvice says how a container gets changed options.
func (f Facts) recreateContainerAdvice(c engine.Container) string {
	p, found := f.projectOf(c)
	if !found {
		return "create it again"
	}
	return f.recreateAdvice(p, func(o engine.Container) bool { return o.Name == c.Name })
}
