package hostrules

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/iptrule"
)

// permittingTargets let a packet go on.
var permittingTargets = []string{"ACCEPT", "RETURN", "LOG", "NFLOG", "MASQUERADE", "SNAT", "DNAT", "TCPMSS"}

// ParseIptables returns the rules of a host's listings that are not Docker's. It needs all listings at once: Docker
// 20.10 isolates a bridge without IPv6 in ip6tables too, and only iptables shows that the bridge is Docker's.
func ParseIptables(listings ...IptablesListing) (list []Rule) {
	var dockers DockerRules
	for _, listing := range listings {
		dockers.Learn(listing.Text)
	}
	for _, listing := range listings {
		list = append(list, listing.rulesExcept(&dockers)...)
	}
	return list
}

func (l IptablesListing) rulesExcept(dockers *DockerRules) (list []Rule) {
	table, written := "filter", Copies{}
	for line := range strings.SplitSeq(l.Text, "\n") {
		if name, found := strings.CutPrefix(line, "*"); found {
			table = name
		}
		if strings.HasPrefix(line, "-A ") && (!dockers.Owns(table, line) || written.IsCopy(table, line)) {
			place := strings.TrimSuffix(l.Program+" -t "+table, " -t filter")
			list = append(list, iptablesRule(place, line))
		}
	}
	return list
}

func iptablesRule(place, line string) Rule {
	options := iptrule.Parse(line)
	r := Rule{Text: place + " " + line, shape: []string{place}, drops: options.Drops()}
	r.permits = slices.Contains(permittingTargets, options.Target())
	for _, o := range options {
		if o.Negated {
			r.shape = append(r.shape, "!")
		}
		r.shape = append(r.shape, o.Flag)
		if o.Flag == "-i" || o.Flag == "-o" {
			r.add(Match{iface: o.Value(), Negated: o.Negated})
			continue
		}
		if o.Flag == "--match-set" {
			r.ipsets = append(r.ipsets, ipsetReference{o.Value(), o.Negated, len(r.shape)})
		}
		for _, value := range o.Values {
			r.addWord(value, o.Negated)
		}
	}
	return r
}
