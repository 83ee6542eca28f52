package rulediff

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/datapath"
)

const mainTable = "main"

// privateRangeBits is the length of the shortest private range. VPNs split a default route into shorter prefixes.
const privateRangeBits = 7

// routeTables has the routes of one IP family.
type routeTables map[routeKey]routeEntry

type routeKey struct {
	table string
	to    netip.Prefix
}

type routeEntry struct {
	line string
	kind string // such as blackhole or throw; "" for an ordinary route
	to   netip.Prefix
	link string
}

// routeLookup is the action of a routing rule.
type routeLookup struct {
	table      string
	fewestBits int  // It passes over a route with a shorter prefix.
	isVPNs     bool // whether the plugin takes the rule for a VPN's, and puts its exemptions above it
}

func parseDestination(fam family, word string) netip.Prefix {
	if word == "default" {
		return netip.PrefixFrom(distantPeers[fam], 0).Masked()
	}
	return hostrules.ParsePrefix(word)
}

// lookup returns the route of a table with the longest prefix for an address. It leaves out those of some lengths.
func (tables routeTables) lookup(table string, addr netip.Addr, withoutBits ...int) (r routeEntry, found bool) {
	for bits := addr.BitLen(); bits >= 0; bits-- {
		r, found = tables[routeKey{table, netip.PrefixFrom(addr, bits).Masked()}]
		if found && !slices.Contains(withoutBits, bits) {
			return r, r.kind != "throw"
		}
	}
	return r, false
}

// usual returns the route that an address has without a VPN.
func (tables routeTables) usual(addr netip.Addr) routeEntry {
	r, _ := tables.lookup(mainTable, addr, 1) // Without a route, no link is the usual one.
	return r
}

// routingTable returns the table with the routing rules of an IP family.
func (f *Firewall) routingTable(fam family) *table {
	return f.tables[slices.IndexFunc(f.tables, func(t *table) bool { return t.routes != nil && t.family == fam })]
}

// withExemptions returns routing rules after the plugin has added its own, which are in internal/kernel/rtnl.
func withExemptions(rules []*rule) []*rule {
	i := slices.IndexFunc(rules, func(r *rule) bool { return r.lookup.isVPNs })
	if i < 0 {
		return rules
	}
	return slices.Insert(slices.Clone(rules), i, &rule{chain: rules[i].chain, owner: weft, verdict: route})
}

// lookUpRoute carries out a routing rule that matches, and reports whether it has decided the route. A route that leads
// a packet away from its receiver drops it.
func (w *walk) lookUpRoute(r *rule, p *packet) (decided bool) {
	tables, to := r.chain.table.routes, p.dst.Addr()
	toNetwork := w.network.contains(to)
	usual := tables.usual(to)
	isUsualReply := p.stage.isReply() && p.clientLink != "" && usual.link == p.clientLink
	if r.owner == weft {
		return toNetwork || isUsualReply && p.connMark&^datapath.AcceptMark == 0
	}
	if r.readsMark() && p.mark&^datapath.AcceptMark != 0 {
		w.routed[p.stage] = r
	}
	if toNetwork && r.lookup.table == mainTable { // The main table may not have the network yet.
		return true
	}
	chosen, found := tables.lookup(r.lookup.table, to)
	if !found || chosen.to.Bits() < r.lookup.fewestBits {
		return false
	}
	// Unless a client is on the link, a private route to it means that it is in the VPN, and comes from there.
	mayComeFromOutside := chosen.to.Bits() < privateRangeBits || usual.to.Bits() > 0
	missesClient := isUsualReply && mayComeFromOutside && chosen.link != usual.link
	if chosen.kind != "" || missesClient || toNetwork && chosen.link != w.network.Docker.Name && chosen.link != w.bridge {
		w.dropped = r
	}
	return true
}
