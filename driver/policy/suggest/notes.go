package suggest

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/terminal"
)

// warnings returns those of a suggestion that has rules for some connections, and refuses others.
func (n naming) warnings(allowed, refused []seen) []string {
	var ungrouped, onLink, reopened, scanners, denied []string
	for _, c := range allowed {
		for _, e := range []connections.End{c.From, c.To} {
			switch peers := n.peers(e, c.list); {
			case slices.Equal(peers, allContainers):
				ungrouped = append(ungrouped, n.title(e))
			case slices.Equal(peers, lanAndInternet):
				onLink = append(onLink, n.title(e))
			}
		}
	}
	for _, c := range n.refusedBy(n.present, allowed) {
		reopened = append(reopened, n.describe(c))
	}
	for _, c := range refused {
		switch c.doubt() {
		case wasScan:
			scanners = append(scanners, n.title(c.From))
		case "":
			denied = append(denied, n.describe(c))
		}
	}
	warnings := n.Gaps()
	warn := func(format string, names []string) {
		if len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf(format, enumerate(names)))
		}
	}
	warn("* covers all containers, and stands for those without a group: %s; "+
		"for narrower rules, run `weft policy init` in their Compose projects, and recreate them", ungrouped)
	warn("lan,internet stands for addresses in a host's on-link IPv6 prefixes, which need both: %s; "+
		"to keep the internet out, write their subnet instead", onLink)
	warn("clients that behave like a port scan get no rules: %s; if they are yours, take their rules from below", scanners)
	warn("the rules allow connections that once worked, and that the present policy refuses: %s", reopened)
	warn("the deny rules refuse connections that once worked: %s", denied)
	return warnings
}

func (t Traffic) describe(c seen) string {
	return fmt.Sprintf("%s -> %s %s", t.title(c.From), t.title(c.To), c.Service())
}

// leftOpen warns of the paths that a suggestion cannot close. rules are its allow rules for recorded connections.
func (t Traffic) leftOpen(rules []policy.Rule) (warnings []string) {
	var unconfined []string
	for _, list := range t.lists {
		if !list.EgressAllow {
			unconfined = append(unconfined, terminal.Word(list.Host))
		}
	}
	switch {
	case t.network.EngineEgress:
		warnings = append(warnings, "with egress=engine, published ports and traffic to the outside stay open; "+
			"to close them, change to egress=driver and record again")
	case t.hasEgressAllow() && len(unconfined) > 0:
		warnings = append(warnings, fmt.Sprintf("everything may leave on %s, because the egress_allow of other hosts needs egress_policy=any; "+
			"give the network egress_allow on all hosts", enumerate(unconfined)))
	}
	for _, r := range rules {
		if len(r.Ports) == 0 {
			warnings = append(warnings, fmt.Sprintf("allow %s has no ports, because it carries a protocol that rules cannot name", r))
		}
	}
	return warnings
}

// notes explains a suggested policy. forRoute is the result of ruleForDefaultRoute.
func (t Traffic) notes(forRoute []policy.Rule) (notes []string) {
	if t.hasEgressAllow() {
		notes = append(notes, "egress_policy is any, because egress_allow decides what may leave")
	}
	for _, rule := range forRoute {
		notes = append(notes, fmt.Sprintf("allow %s was not recorded; without a rule that leads out, containers lose their default route, "+
			"outside names, and the published ports at this host's addresses", rule))
	}
	if len(t.present.Deny) > 0 {
		notes = append(notes, "the deny rules of the present policy stay")
	}
	return notes
}
