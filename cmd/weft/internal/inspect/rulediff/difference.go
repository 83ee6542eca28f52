package rulediff

import (
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
)

// Difference is a rule that has another effect with weft than with Docker's bridge driver.
type Difference struct {
	Rule string // as in hostrules.Rule
	// Opens is set if traffic passes only with weft, and Closes if it passes only with Docker.
	Opens, Closes bool
	// Intended is set if weft differs on purpose, or the rule was written for weft.
	Intended bool
	// MayBeIntended is set if the rule does with weft what it says, and Docker only kept it from that.
	MayBeIntended bool
	// Option is KEY=VALUE if that option of the network has the same effect as the rule.
	Option string

	// Advice says what Command is for, or without one, what to do. Both may be empty. The command does not change the
	// saved rules.
	Advice, Command string

	finding finding
}

var reasons = map[cause]string{
	comparesMark:    fmt.Sprintf("compares the whole mark, in which weft sets the bit %#x", datapath.AcceptMark),
	clearsMark:      fmt.Sprintf("clears the bit %#x of the mark, which weft's packets need in FORWARD", datapath.AcceptMark),
	inDockersChain:  "is in a chain of Docker's, which does not decide about weft's packets",
	lateForNAT:      "comes after weft's own NAT",
	exemptsFromDNAT: "stops only Docker's NAT, and not weft's",
	belowHook:       "comes after the rule that accepts weft's packets",
	writtenForWeft:  "applies only to weft's packets",
	onlyWithWeft:    "applies to weft's packets, whereas Docker's do not get that far",
	unpublishedPort: "forwards to a port of a container, which Docker's own rules keep closed, and weft's do not",
	otherCause:      "does not match the same packets with weft as with Docker",
	chainPolicy:     "does not apply to the same packets with weft as with Docker",
}

// Explain returns a clause that says what is special about the rule, and what follows for a network.
func (d Difference) Explain(network string) string {
	x := d.finding
	var effect string
	switch {
	case x.aspect == inDoubt:
		effect = "may pass or fail where they do not with Docker"
	case x.aspect == inRoute:
		effect = "can take another route"
	case x.aspect == inMasquerading && d.Opens:
		effect = "are masqueraded"
	case x.aspect == inSource && x.sample.outgoing && x.docker.source.IsGlobalUnicast():
		effect = "lose the source address " + x.docker.source.String()
	case x.aspect != inPassage, x.docker.proxied && x.weft.passage == passage{}:
		effect = "get another source address"
	case x.docker.diverted != nil && !x.weft.blocked:
		effect = "can reach their server instead of being redirected"
	case x.weft.diverted != nil:
		effect = "can be redirected"
	case x.weft.blocked:
		effect = "can fail"
	default:
		effect = "pass where Docker blocks them"
	}
	return fmt.Sprintf("%s, so %s %s", reasons[x.cause], x.sample.subject(network), effect)
}

// describe words a finding. exactSource is valid if the network's option for the source address can replace its rules.
func (c *comparison) describe(x finding, exactSource netip.Addr) Difference {
	d := Difference{Rule: x.rule.text, finding: x, Opens: x.opens(), Closes: x.aspect.opens(x.weft, x.docker)}
	inForward := x.inForwardOfIptables() && !x.belowDockersChain()
	switch x.cause {
	case writtenForWeft:
		d.Intended = true
		// The manual's rule for a firewall that drops by default is no opening where Docker's bridge did not work at all.
		d.Opens = d.Opens && (c.worksWithDocker || !c.firewall.asksForWeftsBit())
	case belowHook, onlyWithWeft, chainPolicy:
		// weft respects kill switches. And where Docker has no rules in FORWARD, it passes a firewall that drops by default.
		dropsSome := x.rule.verdict == drop && len(x.rule.conditions) > 0 && len(x.jumps) == 0
		d.Intended = inForward && (d.Closes || !dropsSome && c.firewall.dockersTable(c.family, "filter") == nil)
	case unpublishedPort:
		d.MayBeIntended = true
	case lateForNAT:
		if x.sample.outgoing && exactSource.IsValid() {
			d.Option = sourceOption(c.family) + "=" + exactSource.String()
		}
	default:
	}
	d.Advice, d.Command = c.remedy(x)
	return d
}

// asksForWeftsBit reports whether any rule of the administrator's looks at that bit of the mark alone.
func (f *Firewall) asksForWeftsBit() (found bool) {
	f.eachCondition(func(c *condition) { found = found || c.field == packetMark && c.namesWeft() })
	return found
}
