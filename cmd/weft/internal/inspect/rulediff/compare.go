package rulediff

import (
	"context"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

// Result is what a comparison has found.
type Result struct {
	Differences []Difference // one for each rule, and those that no rule explains
	Incomplete  bool         // whether the rules were too many to try all samples
}

// Compare returns the paths of a network that change if weft is its driver. If the context ends, the result is
// incomplete.
func (f *Firewall) Compare(ctx context.Context, n Network) (result Result) {
	for _, fam := range []family{ipv4, ipv6} {
		part := n.only(fam)
		if len(part.Subnets) == 0 {
			continue
		}
		c := f.newComparison(fam, part)
		result.Incomplete = !c.trySamples(ctx) || result.Incomplete
		if ctx.Err() != nil {
			return Result{Incomplete: true}
		}
		exactSource := c.commonSource()
		for _, x := range c.findings {
			result.add(c.describe(x, exactSource))
		}
	}
	return result
}

// SourceOptions returns the rules for SNAT that an option of the network can replace. It leaves out most clients.
func (f *Firewall) SourceOptions(ctx context.Context, n Network) []Difference {
	n.Ports, n.AllowsDirectAccess = n.Ports[:min(len(n.Ports), 1)], true
	return slices.DeleteFunc(f.Compare(ctx, n).Differences, func(d Difference) bool { return d.Option == "" })
}

// add keeps one difference for each rule. An opening replaces any other, and a path that closes all but an opening.
func (r *Result) add(d Difference) {
	same := func(o Difference) bool {
		return o.Rule == d.Rule && (d.Rule != "" || o.Effect("", "") == d.Effect("", ""))
	}
	i := slices.IndexFunc(r.Differences, same)
	switch {
	case i < 0:
		r.Differences = append(r.Differences, d)
	case r.Differences[i].Opens:
	case d.Opens, d.Closes && !r.Differences[i].Closes:
		r.Differences[i] = d
	}
}

type publishedPort struct {
	protocol string
	number   uint16
}

// comparison compares the drivers for one IP family of a network.
type comparison struct {
	firewall  *Firewall
	family    family
	network   Network
	published map[publishedPort]bool // all ports
	groups    [][]Port               // the ports that no rule tells apart; network has the first of each group

	links                 []hostrules.Link
	uplinks, otherBridges []hostrules.Link // those that lead outside, of which there is at least one, and those for guests
	local                 []netip.Addr

	docker, newerWeft, olderWeft *ruleset

	// These keep what many samples need to know of a rule or a condition.
	traits    []ruleTraits // by the rule's index
	addresses map[addressQuery][]addressChoice

	recorded traces // the last result of recordBoth
	steps    int
	findings []finding
	// natRules has the administrator's rules for NAT that have applied to a sample with Docker.
	natRules []visit
	// sources has the addresses with which outgoing samples leave with Docker.
	sources map[netip.Addr]bool
}

func (f *Firewall) newComparison(fam family, n Network) *comparison {
	c := &comparison{firewall: f, family: fam, links: f.linksOf(fam), published: map[publishedPort]bool{}, sources: map[netip.Addr]bool{}}
	c.traits = make([]ruleTraits, f.ruleCount)
	c.addresses = map[addressQuery][]addressChoice{}
	for _, p := range n.Ports {
		c.published[publishedPort{p.Protocol, p.Host.Port()}] = true
	}
	c.groups = f.groupPorts(n.Ports)
	n.Ports = firstOfEach(c.groups)
	c.network = n
	for _, l := range c.links {
		switch {
		case c.isOwnBridge(l.Name):
		case f.dockers.HasBridge(l.Name):
			c.otherBridges = slices.Insert(c.otherBridges, 0, l)
		case isGuestBridge(l.Name):
			c.otherBridges = append(c.otherBridges, l)
		case f.isForContainers(l.Name):
		case l.Name == f.routingTable(fam).routes.usual(distantPeers[fam]).link:
			c.uplinks = slices.Insert(c.uplinks, 0, l)
		default:
			c.uplinks = append(c.uplinks, l)
		}
	}
	if len(c.uplinks) == 0 {
		c.uplinks = []hostrules.Link{{Name: "uplink", Addrs: []netip.Prefix{assumedAddresses[fam]}}}
		c.links = append(c.links, c.uplinks...)
	}
	for _, l := range c.links {
		for _, addr := range l.Addrs {
			c.local = append(c.local, addr.Addr())
		}
	}
	c.local = append(c.local, n.gateway())
	c.docker = f.withDockersRules(fam, n)
	c.newerWeft = f.withWeftsRules(fam, n, math.MaxInt)
	c.olderWeft = f.withWeftsRules(fam, n, -1)
	return c
}

func (c *comparison) isOwnBridge(name string) bool {
	return name == c.network.Docker.Name || name == c.network.Weft.Name
}

// addressOn returns the source address that masquerading takes on an interface, or the unspecified address if that is
// not known.
func (c *comparison) addressOn(name string) netip.Addr {
	l, found := linkNamed(c.links, name)
	switch {
	case c.isOwnBridge(name):
		return c.network.gateway()
	case found && (c.family == ipv4 || len(l.Addrs) == 1):
		return l.Addrs[0].Addr()
	case c.family == ipv4:
		return netip.IPv4Unspecified()
	}
	return netip.IPv6Unspecified()
}

// traces has the ways of a sample with both drivers.
type traces struct{ docker, weft trace }

// followBoth follows a sample with both drivers. ignores selects the rules to take for deleted, and may be nil.
func (c *comparison) followBoth(s sample, ignores func(*rule) bool) traces {
	return traces{
		docker: c.follow(s, walk{ruleset: c.docker, ignores: ignores}),
		weft:   c.follow(s, walk{ruleset: c.weftsRuleset(s), ignores: ignores}),
	}
}

// recordBoth is like followBoth, but also keeps the visits of the administrator's rules that do not match. The next
// call overwrites them.
func (c *comparison) recordBoth(s sample) traces {
	c.recorded.docker = c.follow(s, walk{ruleset: c.docker, records: true, visits: c.recorded.docker.visits[:0]})
	c.recorded.weft = c.follow(s, walk{ruleset: c.weftsRuleset(s), records: true, visits: c.recorded.weft.visits[:0]})
	c.steps += (len(c.recorded.docker.visits) + len(c.recorded.weft.visits)) * recordingSteps
	return c.recorded
}

func (c *comparison) weftsRuleset(s sample) *ruleset {
	if s.weftIsNewer {
		return c.newerWeft
	}
	return c.olderWeft
}

// noteDockersPath keeps what the remedies have to preserve.
func (c *comparison) noteDockersPath(s sample, t trace) {
	if s.inside != "" {
		return
	}
	if t.passage == (passage{}) && s.outgoing {
		c.sources[t.source] = true
	}
	for _, v := range t.visits {
		concernsWeft := s.outgoing && v.base.hook == postrouting || s.server.IsValid() && v.base.hook == prerouting
		known := func(o visit) bool { return o.rule == v.rule }
		if v.isAdministrators() && v.base.nat && concernsWeft && !slices.ContainsFunc(c.natRules, known) {
			c.natRules = append(c.natRules, v)
		}
	}
}

// commonSource returns the option for the host's address that a rule gives all outgoing connections with Docker, but not
// with weft, or "".
func (c *comparison) commonSource() string {
	if len(c.sources) != 1 || !slices.ContainsFunc(c.findings, func(x finding) bool { return x.cause == lateForNAT && x.sample.outgoing }) {
		return ""
	}
	source := slices.Collect(maps.Keys(c.sources))[0]
	if !slices.Contains(c.local, source) {
		return ""
	}
	return sourceOption(c.family) + "=" + source.String()
}
