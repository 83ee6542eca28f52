package policypaths

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/remedy"
)

// Docker sends the DNS queries of a container with a gateway and without --dns from the host, past every policy.

// resolvesFromHost reports whether that is so for the container now.
func (c Container) resolvesFromHost() bool {
	return slices.ContainsFunc(c.Links, Link.hasGateway) && c.UsesHostResolver()
}

// UsesHostResolver reports whether it is so whenever the container has a gateway.
func (c Container) UsesHostResolver() bool {
	return c.engineAsksFromHost && len(c.inspect(c.ID).HostConfig.DNS) == 0
}

// engineAsksFromHost reports whether the engine does so at all. Before version 28, only a server at a loopback address
// makes it, except for systemd-resolved, whose own servers it uses.
func (s Sources) engineAsksFromHost() bool {
	isLoopback := func(a netip.Addr) bool { return a.IsLoopback() && a.String() != "127.0.0.53" }
	return len(s.EngineDNS) == 0 && (s.Engine.ResolvesFromHost() || slices.ContainsFunc(s.HostDNS, isLoopback))
}

// ClosesDNS reports whether the link's policy closes the container's DNS queries.
func (l Link) ClosesDNS() bool { return l.hasOwnEgress() && l.Policy.ClosesDNS(l.groups()) }

// KeepsRoute reports whether a link gives the container a default route at its next start although its policy closes DNS,
// because the container serves outside clients. The plugin decides that in mode.WithRouteChosen.
func (c Container) KeepsRoute(l Link) bool { return l.ClosesDNS() && c.servesOutsideClients(l) }

func (c Container) servesOutsideClients(l Link) bool {
	publishes := len(c.dockerPorts()) > 0 || slices.ContainsFunc(c.Links, func(l Link) bool { return len(l.ports()) > 0 })
	return (publishes || l.isUnprotected()) && !l.isOnExistingBridge() && l.Policy.MayAdmitOutside(l.groups())
}

// LeaksDNS reports whether the container's DNS queries leave now for that reason.
func (c Container) LeaksDNS(l Link) bool {
	return l.hasGateway() && c.KeepsRoute(l) && c.UsesHostResolver()
}

// LosesRoute reports whether the container has a default route on a link, and gets none at its next start.
func (c Container) LosesRoute(l Link) bool {
	return l.hasGateway() && l.ClosesDNS() && !c.KeepsRoute(l)
}

// OtherWayOut returns a network besides that of l that gives the container a gateway, and whose policy lets something leave.
func (c Container) OtherWayOut(l Link) (other Link, found bool) {
	i := slices.IndexFunc(c.Links, func(o Link) bool { return o.ID != l.ID && o.hasGateway() && !o.ClosesDNS() })
	if i < 0 {
		return other, false
	}
	return c.Links[i], true
}

// OwnDNSAdvice says how containers get a DNS server with which they find other containers, and no outside name.
func (l Link) OwnDNSAdvice(containers string) string {
	if l.Status.Options["dns"] == "true" && len(l.Status.Subnets) > 0 && l.Status.Subnets[0].Gateway != "" {
		return remedy.OwnDNS(containers, l.Status.Subnets[0].Gateway)
	}
	return remedy.OwnDNS(containers, remedy.NoDNSServer)
}

// denyThatClosesDNS returns the rule that closes the container's DNS queries and nothing else, or "" if there is none.
func (c Container) denyThatClosesDNS(l Link) string {
	_, hasOtherWay := c.OtherWayOut(l)
	if hasOtherWay || len(l.Own.Groups) == 0 || l.ClosesDNS() || !l.Policy.LacksRuleOut(l.groups()) {
		return ""
	}
	if c.servesOutsideClients(l) { // It would keep its route.
		return ""
	}
	return fmt.Sprintf("deny %s -> lan,internet", l.Own.Groups[0])
}

// howToCloseDNS says how the container's DNS queries stop leaving past the policy of a link.
func (c Container) howToCloseDNS(l Link) string {
	if _, hasOtherWay := c.OtherWayOut(l); l.Own.DNSAfterRestart == status.DNSCloses && !hasOtherWay {
		return "restart " + c.Name
	}
	if rule := c.denyThatClosesDNS(l); rule != "" {
		return fmt.Sprintf("add `%s`, and restart %s", rule, c.Name)
	}
	return l.OwnDNSAdvice(c.Name)
}
