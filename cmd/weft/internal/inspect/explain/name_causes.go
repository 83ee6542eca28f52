package explain

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// containerCause returns why the name of a container, which answers at an address, does not lead there.
func (l *lookup) containerCause(receiver *engine.Container, at netip.Addr) cause {
	sender := l.sender.Name
	c := cause{code: NameUnknown, culprit: l.name, why: fmt.Sprintf("%s answers, but the name %s does not resolve: ", at, l.name)}
	if len(l.Addrs) > 0 {
		c.code = WrongAddress
		c.why = fmt.Sprintf("%s answers, but the name %s leads to %s: ", at, l.name, l.Addrs[0])
	}
	sides := Facts{From: Side{Endpoints: l.sender.Endpoints}, To: Side{Endpoints: receiver.Endpoints}}
	common := sides.commonNetworks()
	switch {
	case l.Status == stubresolver.InHosts:
		c.why += fmt.Sprintf("/etc/hosts in %s says so", sender)
		c.do = fmt.Sprintf("remove the name from --add-host (Compose: extra_hosts) or --hostname of %s", sender)
	case len(receiver.Endpoints) == 0:
		c.why += receiver.Name + " uses the network of another container, and has no name of its own"
		c.do = "use that container's name, or give it this one with --network-alias (Compose: aliases)"
	case usesHostNetwork(receiver) || usesHostNetwork(l.sender):
		c.why += "Docker serves no names on the host's network"
		c.do = fmt.Sprintf("use the address, or run %s with --add-host %s:%s", sender, l.name, at)
	case slices.Equal(common, []string{"bridge"}):
		c.why += "Docker serves no names on its default bridge"
		c.do = l.facts.joinAdvice()
	case len(common) == 0 && len(l.sender.Endpoints) > 0:
		c.code, c.culprit = NoCommonNetwork, sender
		c.why += "the containers have no network in common"
		c.do = l.facts.joinAdvice()
	case !l.embedded:
		c.why += fmt.Sprintf("/etc/resolv.conf in %s lacks Docker's DNS server, %s", sender, embeddedDNS)
		c.do = "do not mount or rewrite that file; set other servers with --dns"
	case l.name != receiver.Name:
		c.why += receiver.Name + " lacks its service's alias, as when Compose changes a network without recreating the containers"
		c.do = "use the name " + receiver.Name + "; or, " + l.facts.recreateProjectAdvice(l.facts.To)
	case len(l.Addrs) > 0:
		c.why += "another container or a search domain has the same name"
		c.do = fmt.Sprintf("write %s.NETWORK, or rename one of the two", l.name)
	default:
		c.why += fmt.Sprintf("%s from Docker's DNS server", l.Status)
		c.do = fmt.Sprintf("%s; a firewall in it must keep Docker's NAT rules for %s", l.restartAdvice().Text(""), embeddedDNS)
	}
	return c
}

func usesHostNetwork(c *engine.Container) bool {
	return slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.NetworkName == "host" })
}

// hostAliasCause returns the cause if the unresolved name is Docker Desktop's name for the host.
func (l *lookup) hostAliasCause() (cause, bool) {
	const alias = "host.docker.internal"
	if dnsName(l.name) != alias {
		return cause{}, false
	}
	do := fmt.Sprintf("run %s with --add-host %s:host-gateway (Compose: extra_hosts)", l.sender.Name, alias)
	return cause{NameUnknown, l.name, "the name does not resolve: Docker Engine does not define it by default", do}, true
}

// serverCause returns why the sender's DNS servers gave no address. If they failed, it examines the paths to them.
func (l *lookup) serverCause(ctx context.Context, src Sources) cause {
	if l.withheldFrom.IsValid() {
		return l.notForwardedCause()
	}
	network := networkLettingNothingLeave(src.Policies, l.sender.Endpoints)
	if network != "" && l.Status != stubresolver.NotFound && !l.advertised {
		why := fmt.Sprintf("the name does not resolve, because the policy of network %s lets nothing leave, not even DNS queries", network)
		do := fmt.Sprintf("check the name, if it is a container's; for outside names, add an allow rule for what %s must reach, "+
			"and restart it (docs/policy.md)", l.sender.Name)
		return cause{Policy, network, why, do}
	}
	for _, server := range l.servers {
		if l.Status == stubresolver.NotFound || server.IsLoopback() {
			continue
		}
		a, err := askPath(ctx, src, Question{From: l.sender.Name, To: server.String(), Port: stubresolver.Port, UDP: true, retried: true})
		if err != nil || a.Reachable || a.Code == Unexplained { // a DNS server need not answer an empty datagram
			continue
		}
		if a.Code == NotListening {
			a.Do = "start that server, or change --dns; a network's gateway answers only with -o dns=true, while the plugin runs"
		}
		why := fmt.Sprintf("the name does not resolve, because the query to the DNS server %s fails: %s", server, a.Why)
		return cause{a.Code, a.Culprit, why, a.Do}
	}
	c := l.settingsCause()
	if l.mayWithhold && len(l.servers) == 0 && c.code != InternalNetwork {
		c.do += "; before Docker 26.1.3, --dns alone may not be enough (docs/older-engines.md)"
	}
	return c
}

// notForwardedCause returns the cause if only Docker's DNS server fails.
func (l *lookup) notForwardedCause() cause {
	why := fmt.Sprintf("the name does not resolve, although the DNS server %s has it: "+
		"this Docker forwards no queries of a container without a default gateway", l.withheldFrom)
	if l.hasLimitedEgress() {
		return cause{NameUnknown, l.name, why, remedy.DNSDefaultRoute("") + "; " + l.restartAdvice().Text("once that is set: ")}
	}
	// The other networks have no gateway to name. But a resolver whose first server fails tries the next.
	do := fmt.Sprintf(`upgrade Docker to 26.1.3 or later; or printf 'nameserver %%s\n' %s %s >weft-resolv.conf, `+
		`and run %s with -v "$PWD/weft-resolv.conf:/etc/resolv.conf:ro" (Compose: volumes)`, embeddedDNS, l.withheldFrom, l.sender.Name)
	return cause{NameUnknown, l.name, why, do}
}

// settingsCause returns the cause of a failed lookup if nothing is known to block the queries.
func (l *lookup) settingsCause() cause {
	sender := l.sender.Name
	c := cause{code: NameUnknown, culprit: l.name, why: fmt.Sprintf("the name does not resolve in %s (%s)", sender, l.Status)}
	external := slices.ContainsFunc(l.networks, func(n status.Network) bool { return !n.Internal })
	switch {
	case l.noResolver:
		c.why += ", which started while the host had no DNS server"
		c.do = l.restartAdvice().Text("once the host's /etc/resolv.conf has a nameserver: ")
	case l.hasOption("egress_allow") && len(l.weftServers()) > 0 && !l.queriesEgressProxy():
		c.do = fmt.Sprintf("run %s with --dns %s (Compose: dns); weft answers in its place, "+
			"for the sites of egress_allow and for containers", sender, publicDNS)
	case l.hasOption("egress_allow") && len(l.servers) > 0:
		c.do = "weft status refused; if the name leads to a private address, egress_allow must list that too" + l.aliasHint()
	case l.queriesWeft():
		c.do = "check the name, and the servers in the host's /etc/resolv.conf, which weft asks for other names; weft logs"
		if hint := l.aliasHint(); hint != "" {
			c.do = strings.TrimPrefix(hint, "; ") + "; or " + c.do
		}
	case len(l.weftServers()) > 0 && (l.Status == stubresolver.NotFound || l.advertised):
		c.do = fmt.Sprintf("run %s with --dns %s (Compose: dns)", sender, l.weftServers()[0])
	case len(l.networks) > 0 && len(l.networks) == len(l.sender.Endpoints) && !external:
		c.code, c.culprit = InternalNetwork, l.sender.Endpoints[0].NetworkName
		c.why += ", which is only on internal networks"
		c.do = fmt.Sprintf("to let %s reach only that site%s, run it with --dns on a second network that has egress_allow (docs/egress.md); or, %s",
			sender, l.facts.From.portsOpenToo(), l.facts.letOutEverywhereAdvice())
	case len(l.servers) > 0:
		c.do = fmt.Sprintf("check its DNS server %s, or run %s with another --dns (Compose: dns)", l.servers[0], sender)
	case l.hasLimitedEgress():
		c.do = fmt.Sprintf("run %s with a public address as --dns (Compose: dns)", sender)
	default:
		c.do = fmt.Sprintf("run %s with --dns and a server that it reaches; try that of the host's /etc/resolv.conf: weft explain %[1]s SERVER:53", sender)
	}
	return c
}

// withDNSHint adds to the error for an unknown name why weft's DNS may not have supplied it.
func (l *lookup) withDNSHint(src Sources, err error) error {
	if len(l.weftServers()) == 0 || l.queriesWeft() {
		return fmt.Errorf("%w%s%s", err, l.aliasHint(), l.overlayHint(src))
	}
	return fmt.Errorf("%w; for the names that weft serves, run %s with --dns %s", err, l.sender.Name, l.advisedServer())
}

func (l *lookup) restartAdvice() remedy.Advice {
	return remedy.RestartAll(remedy.Container{Name: l.sender.Name, AutoRemove: l.autoRemove})
}
