package explain

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// lookupTimeout is how long the C library waits for a DNS server.
const lookupTimeout = 5 * time.Second

// embeddedDNS is the address of Docker's DNS server in a container.
var embeddedDNS = netip.MustParseAddr("127.0.0.11")

// publicDNS is the --dns that is advised with egress_allow. Any public address will do, because weft answers in its place.
var publicDNS = netip.MustParseAddr("1.1.1.1")

// lookup is the result of resolving a name in the sender.
type lookup struct {
	stubresolver.Result
	name         string
	sender       *engine.Container
	networks     []status.Network // the sender's networks of weft
	embedded     bool             // whether the sender queries Docker's DNS server
	servers      []netip.Addr     // the servers for names that Docker does not have; empty if they are the host's
	noResolver   bool             // whether the sender has started without any such server
	autoRemove   bool             // whether the sender has --rm
	advertised   bool             // whether another host has a container with the name
	mayWithhold  bool             // whether Docker may have failed the query without forwarding it
	withheldFrom netip.Addr       // a server that has the name, but to which Docker does not forward the query
	facts        Facts            // the sender, the receiver if it is a container, and the networks, for advice
}

// lookUp resolves the receiver's name as a program in the sender does. It returns nil if there is nothing to look up:
// the receiver is no name, or the sender is no running container with a resolv.conf.
func lookUp(ctx context.Context, src Sources, q Question) (*lookup, error) {
	_, sender, _ := resolveSide(src.Engine, q.From) // Collect reports a wrong sender
	if sender == nil || sender.State.Status != "running" || !q.hasName() {
		return nil, nil
	}
	details, err := src.Engine.Inspect(ctx, sender.ID)
	if err != nil || details.ResolvConfPath == "" {
		return nil, err
	}
	config, err := stubresolver.Read(details.HostsPath, details.ResolvConfPath)
	if err != nil {
		return nil, err
	}
	ns, err := nettrace.Of(details.State.Pid)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	l := &lookup{name: q.To, sender: sender, networks: src.networksOf(sender.Endpoints), servers: config.Servers}
	l.noResolver = src.lacksResolver(config, sender.Endpoints)
	l.advertised = src.remoteAddress(q).IsValid()
	l.autoRemove = details.HostConfig.AutoRemove
	l.facts = newCollector(src, q).Facts
	l.facts.From = containerSide(src.Engine, sender)
	l.facts.From.publishes = publishesPorts(details)
	l.facts.To, _, _ = resolveSide(src.Engine, q.To) // The receiver need not be a container.
	l.embedded = slices.Contains(config.Servers, embeddedDNS)
	if l.embedded {
		l.servers = config.Upstreams
	}
	if len(l.servers) == 0 {
		l.servers = stubresolver.ParseServers(details.HostConfig.DNS)
	}
	query := stubresolver.Query{Name: q.To, IPv6: q.IPv6, Timeout: lookupTimeout, Dial: ns.DialUDP}
	l.Result = config.Lookup(ctx, query)
	l.mayWithhold = l.mayLackForwarding(src.Engine, config)
	if l.mayWithhold {
		l.withheldFrom = l.serverWithName(ctx, config, query)
	}
	return l, ctx.Err()
}

// mayLackForwarding reports whether Docker may have failed the query without forwarding it. With the first fix for
// CVE-2024-29018, it does so for every container without an IPv4 gateway. A distribution may have added that fix to any
// earlier version.
//
// Upstream: Docker 20.10.24 (Debian's +deb12u2): libnetwork/default_gateway.go, hasExternalConnectivity.
func (l *lookup) mayLackForwarding(docker *engine.Engine, config stubresolver.Config) bool {
	hasGateway := slices.ContainsFunc(l.sender.Endpoints, func(e engine.Endpoint) bool { return e.Gateway4 != "" })
	return l.Status == stubresolver.Failed && hasOnlyEmbeddedDNS(config) && !hasGateway && !docker.ForwardsDNS()
}

// serverWithName queries the sender's servers directly, and returns the first that has the name, if any.
func (l *lookup) serverWithName(ctx context.Context, config stubresolver.Config, query stubresolver.Query) netip.Addr {
	for _, server := range l.servers {
		config.Servers = []netip.Addr{server}
		if config.Lookup(ctx, query).Status == stubresolver.InDNS {
			return server
		}
	}
	return netip.Addr{}
}

// hasName reports whether the receiver is a name that a program could look up.
func (q Question) hasName() bool {
	_, err := netip.ParseAddr(q.To)
	return err != nil && q.To != "host" && q.To != "localhost"
}

// mayBeID reports whether a word can be the beginning of a container's ID.
func mayBeID(word string) bool { return len(word) >= 4 && strings.Trim(word, "0123456789abcdef") == "" }

// networksOf returns the status of the endpoints' networks, as far as they are weft's.
func (src Sources) networksOf(endpoints []engine.Endpoint) (list []status.Network) {
	for _, h := range src.Hosts {
		for _, n := range h.Networks {
			if slices.ContainsFunc(endpoints, func(e engine.Endpoint) bool { return e.Network == n.ID }) {
				list = append(list, n)
			}
		}
	}
	return list
}

// lacksResolver reports whether a container should find outside names, but Docker has no DNS server to forward its
// queries to. Docker reads the host's servers only when the container starts.
func (src Sources) lacksResolver(config stubresolver.Config, endpoints []engine.Endpoint) bool {
	return config.NoUpstreams && hasOnlyEmbeddedDNS(config) && slices.ContainsFunc(endpoints, src.hasDirectEgress)
}

// hasDirectEgress reports whether an endpoint's network leads outside, without an egress gateway or allowlist.
func (src Sources) hasDirectEgress(e engine.Endpoint) bool {
	for _, n := range src.networksOf([]engine.Endpoint{e}) {
		if n.Egress == record.EgressNone || n.LimitsEgress() {
			return false
		}
	}
	return slices.ContainsFunc(src.Engine.Networks, func(n engine.Network) bool { return n.ID == e.Network && !n.Internal })
}

// weftServers returns the addresses at which weft serves DNS on the sender's networks.
func (l *lookup) weftServers() (list []netip.Addr) {
	for _, n := range l.networks {
		for _, s := range n.Subnets {
			if gateway, err := netip.ParseAddr(s.Gateway); err == nil && n.Options["dns"] == "true" {
				list = append(list, gateway)
			}
		}
	}
	return list
}

// advisedServer returns the --dns with which a sender that has weftServers finds all its names.
func (l *lookup) advisedServer() netip.Addr {
	if l.hasOption("egress_allow") {
		return publicDNS
	}
	return l.weftServers()[0]
}

// queriesWeft reports whether one of the sender's DNS servers has the names of dns=true.
func (l *lookup) queriesWeft() bool {
	if len(l.weftServers()) > 0 && l.queriesEgressProxy() {
		return true
	}
	return slices.ContainsFunc(l.weftServers(), func(a netip.Addr) bool { return slices.Contains(l.servers, a) })
}

// queriesEgressProxy reports whether the sender has a network with egress_allow, and a DNS server in whose place weft
// answers there: a public address, or that network's gateway.
func (l *lookup) queriesEgressProxy() bool {
	isPublic := func(a netip.Addr) bool { return !policy.Private(a) }
	hasQueriedGateway := func(s status.Subnet) bool {
		gateway, err := netip.ParseAddr(s.Gateway)
		return err == nil && slices.Contains(l.servers, gateway)
	}
	return slices.ContainsFunc(l.networks, func(n status.Network) bool {
		return n.Options["egress_allow"] != "" && (slices.ContainsFunc(l.servers, isPublic) || slices.ContainsFunc(n.Subnets, hasQueriedGateway))
	})
}

// hasLimitedEgress reports whether one of the sender's networks has egress_allow or an egress gateway.
func (l *lookup) hasLimitedEgress() bool {
	return slices.ContainsFunc(l.networks, status.Network.LimitsEgress)
}

// hasOption reports whether one of the sender's networks has an option.
func (l *lookup) hasOption(name string) bool {
	return slices.ContainsFunc(l.networks, func(n status.Network) bool { return n.Options[name] != "" })
}
