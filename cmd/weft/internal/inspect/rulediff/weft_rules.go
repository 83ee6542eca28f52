package rulediff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft"
	"github.com/weftnet/weft/internal/plugin"
)

// withWeftsRules returns the firewall with weft's rules for a network, and without Docker's. created is the age of
// weft's table, as in [table]: it depends on whether weft or Docker has started first.
func (f *Firewall) withWeftsRules(fam family, n Network, created int) *ruleset {
	rs := f.newRuleset(fam, n.Weft.Name)
	rs.network = n
	for _, t := range f.tables {
		if t.filters(fam) {
			rs.remove(t, func(r *rule) bool { return isDockersRuleFor(n, r) })
		}
	}
	for _, t := range f.iptablesTables(fam, "filter") {
		if c := t.chain("FORWARD"); c != nil {
			rs.replaced[c] = f.withAcceptRules(c, rs.rulesOf(c))
		}
	}
	routingRules := f.routingTable(fam).chains[0]
	rs.replaced[routingRules] = withExemptions(routingRules.rules)
	own := f.parseNftables(hostrules.NftablesListing{Table: "inet " + datapath.TableName, Text: weftsTable(fam, n)})
	own.created = created
	for _, c := range own.chains {
		for _, r := range c.rules {
			r.owner = weft
		}
	}
	rs.wefts = own
	rs.add(own)
	return rs
}

// withAcceptRules returns the rules of FORWARD after the plugin has placed its own.
func (f *Firewall) withAcceptRules(c *chain, rules []*rule) (placed []*rule) {
	lines := []string{"-P FORWARD ACCEPT"}
	if c.policy != nil {
		lines[0] = "-P FORWARD DROP"
	}
	byLine := map[string]*rule{}
	for _, r := range slices.Backward(rules) {
		byLine[r.line] = r
	}
	for _, r := range rules {
		lines = append(lines, r.line)
	}
	for _, line := range nft.WithAcceptRules(lines, datapath.TableName)[1:] {
		if byLine[line] == nil {
			byLine[line] = f.iptablesRule(c.table, line)
		}
		placed = append(placed, byLine[line])
	}
	return placed
}

// weftsTable returns what the table inet weft does with the packets of a bridge network, as nft would list it. The
// real rules are in internal/kernel/nft/ruleset. The test with generated rules fails if the two disagree.
func weftsTable(fam family, n Network) string {
	allow := fmt.Sprintf("meta mark set meta mark | %#x accept", datapath.AcceptMark)
	allowClient := allow
	if n.Weft.enabled(record.OptionHostFirewall, false) {
		allowClient = "accept"
	}
	from, to := fmt.Sprintf("iifname %q", n.Weft.Name), fmt.Sprintf("oifname %q", n.Weft.Name)
	lines := []string{"table {", "chain prerouting {", "type nat hook prerouting priority -100;"}
	var direct []string // the rules for clients that use a container's own address
	for _, p := range n.Ports {
		port := fmt.Sprintf("%s dport %d", p.Protocol, p.Host.Port())
		if !p.onAllAddresses() {
			port += fmt.Sprintf(" %s daddr %s", fam, p.Host.Addr())
		}
		if p.isRouted() {
			direct = append(direct, port+" "+allowClient)
		} else {
			lines = append(lines, fmt.Sprintf("fib daddr type local %s dnat to %s", port, p.Container))
		}
		for _, trusted := range strings.FieldsFunc(n.Weft.Options[plugin.OptionTrusted], func(r rune) bool { return r == ':' }) {
			direct = append(direct, fmt.Sprintf("iifname %q %s daddr %s %s dport %d %s", trusted, fam, p.Container.Addr(), p.Protocol, p.Container.Port(), allowClient))
		}
	}
	if n.Weft.gatewayMode(fam) == record.GatewayUnprotected {
		direct = append(direct, to+" "+allowClient)
	}
	lines = append(lines, "}", "chain forward {", "type filter hook forward priority -1;",
		from+" "+allow,
		to+" ct direction reply "+allow,
		to+" ct status dnat "+allowClient)
	lines = append(lines, direct...)
	lines = append(lines, to+" drop", "}", "chain postrouting {", "type nat hook postrouting priority 99;")
	leaving := fmt.Sprintf("%s oifname != %q", from, n.Weft.Name)
	switch source := n.Weft.Options[sourceOption(fam)]; {
	case !n.Weft.masquerades(fam):
	case source != "":
		lines = append(lines, leaving+" snat to "+source)
	default:
		lines = append(lines, leaving+" masquerade")
	}
	return strings.Join(append(lines, "}", "}"), "\n")
}
