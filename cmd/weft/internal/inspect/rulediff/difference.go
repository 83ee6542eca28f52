package rulediff

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// Difference is a change of some paths, between Docker's bridge driver and weft.
type Difference struct {
	Rule string // the rule that explains it, as in hostrules.Rule, or ""
	// Opens is set if traffic passes only with weft, and Closes if it passes only with Docker. With neither, the server
	// sees another source address, or the effect of the rule is not known, which sets InDoubt.
	Opens, Closes, InDoubt bool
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
	comparesMark:       fmt.Sprintf("compares the whole mark, in which weft sets the bit %#x", datapath.AcceptMark),
	clearsMark:         fmt.Sprintf("clears the bit %#x of the mark, which weft's packets need in FORWARD", datapath.AcceptMark),
	marksAfterNAT:      "sets a mark in a chain for NAT, which packets skip after weft's own NAT",
	inDockersChain:     "is in a chain of Docker's, which does not decide about weft's packets",
	lateForNAT:         "comes after weft's own NAT",
	exemptsFromDNAT:    "stops only Docker's NAT, and not weft's",
	filtersProxy:       "applies only to docker-proxy, which serves the ports that Docker has no NAT for",
	belowExemptions:    "comes after weft's routing rules, which lead replies back to where their requests came from",
	namesBridge:        "names Docker's bridge, and not weft's",
	belowHook:          "comes after the rule that accepts weft's packets",
	writtenForWeft:     "applies only to weft's packets",
	onlyWithWeft:       "applies to weft's packets, whereas Docker's do not get that far",
	unpublishedPort:    "forwards to a port of a container, which Docker's own rules keep closed, and weft's do not",
	admitsDirectAccess: "admits them past Docker's own rules, but not past weft's",
	otherCause:         "does not match the same packets with weft as with Docker",
	chainPolicy:        "does not apply to the same packets with weft as with Docker",
	noRule:             "Docker's own rules for the network are missing or changed, or have other options than weft's",
}

// Reason says what is special about the rule, without a subject. If there is no rule, it is a whole clause.
func (d Difference) Reason() string { return reasons[d.finding.cause] }

// Effect says who gains or loses what. verb is "would" before a move, and "can" after it.
func (d Difference) Effect(network, verb string) string {
	x := d.finding
	client, server := x.ends(network)
	what := "reach " + server
	switch {
	case x.aspect == inDoubt:
		what = "perhaps gain or lose access to " + server
	case x.aspect == inRoute:
		what += " by another route"
	case x.aspect == inMasquerading && d.Opens:
		what += " under the host's address"
	case x.aspect == inSource && x.sample.outgoing && x.docker.source.IsGlobalUnicast():
		what += " from another address than " + x.docker.source.String()
	case x.aspect == inSource && !x.sample.outgoing && x.sample.inside == "" && x.weft.source == x.sample.peer():
		what += " under their own addresses instead of the host's"
	case x.aspect != inPassage:
		what += " from another address"
	case x.docker.diverted != nil && !x.weft.blocked:
		what += " instead of being redirected"
	case x.weft.diverted != nil:
		what = "be redirected on their way to " + server
	case x.weft.blocked:
		what = "lose access to " + server
	}
	return client + " " + verb + " " + what
}

// ends names the clients and the servers of a finding.
func (x finding) ends(network string) (client, server string) {
	s := x.sample
	switch {
	case s.outgoing && x.peers == strangers:
		return "the containers of " + network, "the outside"
	case s.outgoing:
		return "the containers of " + network, x.peers
	case len(x.ports) == 0 && s.direct:
		return x.peers, fmt.Sprintf("containers of %s at their own addresses, such as %s", network, s.target.Addr())
	case len(x.ports) == 0:
		return x.peers, fmt.Sprintf("%s at the forwarded port %d/%s", network, s.target.Port(), s.protocol)
	}
	const most = 3
	var names []string
	for _, p := range x.ports[:min(len(x.ports), most)] {
		names = append(names, p.describe(network))
	}
	if len(x.ports) > most {
		names = append(names, fmt.Sprintf("%d more", len(x.ports)-most))
	}
	return x.peers, strings.Join(names, " and ")
}

// strangers are all peers outside the host's own networks.
const strangers = "strangers"

// peersOf names those whom the peer of a sample stands for.
func (c *comparison) peersOf(s sample) string {
	_, isOnBridge := linkNamed(c.otherBridges, s.link)
	switch {
	case s.inside != "":
		return string(s.inside)
	case isOnBridge:
		return "those on the bridge " + s.link
	case s.peer() != distantPeers[c.family]:
		return "machines such as " + s.peer().String()
	case s.link != c.uplinks[0].Name:
		return "machines behind " + s.link
	case s.assumed != "":
		return "some machines"
	}
	return strangers
}

// describe words a finding. exactSource is the network's option for the source address, if that can replace its rules.
func (c *comparison) describe(x finding, exactSource string) Difference {
	d := Difference{finding: x, Opens: x.opens(), Closes: x.aspect.opens(x.weft, x.docker), InDoubt: x.aspect == inDoubt}
	d.Advice, d.Command = c.remedy(x)
	if x.rule == nil {
		return d
	}
	d.Rule = x.rule.text
	switch x.cause {
	case writtenForWeft, belowExemptions:
		d.Intended = true
	case belowHook, onlyWithWeft, chainPolicy:
		// weft respects kill switches. And where Docker has no rules in FORWARD, it passes a firewall that drops by default.
		inForward := x.inForwardOfIptables() && !x.belowDockersChain()
		dropsSome := x.rule.verdict == drop && len(x.rule.conditions) > 0 && len(x.jumps) == 0
		d.Intended = inForward && (d.Closes || !dropsSome && c.firewall.dockersTable(c.family, "filter") == nil)
	case unpublishedPort:
		d.MayBeIntended = true
	case lateForNAT:
		if x.sample.outgoing {
			d.Option = exactSource
		}
	default:
	}
	return d
}
