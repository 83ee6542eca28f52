package rulediff

import (
	"context"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// cause says why a rule has another effect with weft.
type cause int

// Where several rules explain a difference, the one with the earlier cause is named.
const (
	comparesMark       cause = iota // Its result changes with weft's bit.
	clearsMark                      // It takes weft's bit out of the mark.
	marksAfterNAT                   // It sets a mark in a chain for NAT, which weft's own NAT makes its packets skip.
	inDockersChain                  // weft's packets skip its chain, or do not depend on it.
	lateForNAT                      // weft's NAT comes first.
	exemptsFromDNAT                 // It keeps Docker from translating a published port.
	filtersProxy                    // It is in INPUT or OUTPUT, which only docker-proxy passes.
	belowExemptions                 // It is a routing rule that weft's replies skip.
	namesBridge                     // It matches the name of Docker's bridge only.
	belowHook                       // It is in FORWARD, after weft's packets are accepted.
	writtenForWeft                  // It names weft's bit or bridges.
	onlyWithWeft                    // Docker's packets do not get to it.
	unpublishedPort                 // It forwards to a container's port that Docker keeps closed.
	admitsDirectAccess              // It lets clients past the rules with which Docker guards a container's own address.
	otherCause
	chainPolicy
	noRule // The paths differ without any rule of the administrator's too.
)

// finding is a sample with different outcomes, and the rule that is the reason, if there is one.
type finding struct {
	suspect
	sample       sample
	aspect       aspect
	docker, weft outcome
	peers        string
	ports        []Port // the published ports at which these peers have the same difference
}

func (x finding) opens() bool { return x.aspect.opens(x.docker, x.weft) }

// suspect is a rule that may explain a difference.
type suspect struct {
	visit
	cause cause
}

// judge adds a finding if the outcomes of a sample differ. Where stand-ins have the place of Docker's rules, only a rule
// of the administrator's can cause a true difference.
func (c *comparison) judge(ctx context.Context, s sample, t traces) {
	for a := range aspects {
		if !a.differs(t.docker.outcome, t.weft.outcome) || isHarmless(s, t) {
			continue
		}
		x := finding{suspect: c.blame(ctx, s, a), sample: s, aspect: a, docker: t.docker.outcome, weft: t.weft.outcome, peers: c.peersOf(s)}
		if x.rule != nil || c.network.runs() {
			c.addFinding(x)
			return
		}
	}
}

// addFinding keeps the first finding of each kind, with the ports of the others.
func (c *comparison) addFinding(x finding) {
	i := slices.IndexFunc(c.findings, func(o finding) bool {
		samePaths := x.rule != nil || o.sample.outgoing == x.sample.outgoing
		return o.rule == x.rule && samePaths && o.opens() == x.opens() && o.weft.blocked == x.weft.blocked
	})
	if i < 0 {
		i = len(c.findings)
		c.findings = append(c.findings, x)
	}
	first := &c.findings[i]
	if !x.sample.server.IsValid() || !first.sample.server.IsValid() || x.peers != first.peers || x.aspect != first.aspect {
		return
	}
	if group := c.groups[x.sample.group]; !slices.Contains(first.ports, group[0]) {
		first.ports = append(first.ports, group...)
	}
}

// blame returns the rule without which a difference ends. It finds none if the drivers differ without any rule.
func (c *comparison) blame(ctx context.Context, s sample, a aspect) suspect {
	differsWithout := func(ignores func(*rule) bool) bool {
		t := c.followBoth(s, ignores)
		return a.differs(t.docker.outcome, t.weft.outcome)
	}
	if differsWithout(func(r *rule) bool { return r.owner == administrator }) {
		return suspect{cause: noRule}
	}
	suspects := c.suspects(s)
	for _, x := range suspects {
		if ctx.Err() != nil {
			return suspect{cause: noRule}
		}
		if !differsWithout(func(r *rule) bool { return r == x.rule }) {
			return x
		}
	}
	// Several rules each suffice. Of those in filters that accept, only one for weft makes a difference by itself.
	for _, x := range suspects {
		if x.rule.verdict != accept || x.base.nat || x.cause == writtenForWeft {
			return x
		}
	}
	if len(suspects) > 0 {
		return suspects[0]
	}
	return suspect{cause: noRule}
}

// suspects returns the administrator's rules that do not treat a sample alike with both drivers, the likeliest first.
func (c *comparison) suspects(s sample) (list []suspect) {
	t := c.recordBoth(s)
	withDocker, withWeft := c.meetingsOf(t.docker), c.meetingsOf(t.weft)
	add := func(visits []visit, causeOf func(*visit) (cause, bool)) {
		for i := range visits {
			v := &visits[i]
			if !v.isAdministrators() || v.base.nat && v.rule.jumpTo != nil { // A remedy for NAT needs the rule that translates.
				continue
			}
			if why, suspicious := causeOf(v); suspicious {
				list = append(list, suspect{*v, why})
			}
		}
	}
	add(t.docker.visits, func(v *visit) (cause, bool) { return c.causeWithDocker(v, withWeft, t) })
	add(t.weft.visits, func(v *visit) (cause, bool) { return causeWithWeft(v, withDocker, t) })
	slices.SortStableFunc(list, func(a, b suspect) int { return int(a.cause - b.cause) })
	return list
}

// causeWithDocker says why a visit with Docker's driver may explain a difference.
func (c *comparison) causeWithDocker(v *visit, withWeft meetings, t traces) (why cause, suspicious bool) {
	matchesWithWeft, metWithWeft := withWeft.find(v)
	r := v.rule
	leavesChain := r.verdict == accept || r.verdict == back
	switch {
	case !v.matched:
		return why, false
	case (v.base.hook == localIn || v.base.hook == localOut) && !metWithWeft:
		return filtersProxy, r.verdict == drop
	case v.base.hook == routing && !metWithWeft && !t.weft.endsBefore(v):
		return belowExemptions, true
	case r.isPolicy():
		return chainPolicy, !metWithWeft
	case v.base.nat && v.base.hook == prerouting && leavesChain:
		return exemptsFromDNAT, true
	case r.chain.isDockers() && r.verdict == back && !v.base.nat:
		return inDockersChain, true
	case leavesChain && c.network.contains(v.packet.target.Addr()) && t.weft.isBlockedByWeft():
		return admitsDirectAccess, true
	case r.verdict == dnat && matchesWithWeft:
		return unpublishedPort, true
	case metWithWeft && slices.ContainsFunc(r.conditions, c.selectsDockersBridge):
		return namesBridge, !matchesWithWeft
	case metWithWeft:
		return otherCause, !matchesWithWeft
	case t.weft.endsBefore(v):
		return why, false
	case v.base.nat && len(r.marks) > 0 && r.verdict == goOn:
		return marksAfterNAT, true
	case v.base.nat:
		return lateForNAT, true
	case r.chain.isDockers():
		return inDockersChain, true
	case v.inForwardOfIptables() && !v.belowDockersChain():
		return belowHook, true
	}
	return otherCause, true
}

// selectsDockersBridge reports whether a condition holds for the network's bridge only with Docker.
func (c *comparison) selectsDockersBridge(cond condition) bool {
	return cond.field.isLink() && !cond.negated && cond.hasLink(c.network.Docker.Name) && !cond.hasLink(c.network.Weft.Name)
}

// causeWithWeft says why a visit with weft's driver may explain a difference.
func causeWithWeft(v *visit, withDocker meetings, t traces) (why cause, suspicious bool) {
	matchesWithDocker, metWithDocker := withDocker.find(v)
	r := v.rule
	namesWeft := slices.ContainsFunc(r.conditions, func(c condition) bool { return c.namesWeft() })
	switch {
	case namesWeft:
		return writtenForWeft, v.matched != matchesWithDocker
	case v.dependsOnWeftsBit():
		return comparesMark, true
	case !v.matched:
		return why, false
	case v.base.hook == forward && v.clearsWeftsBit():
		return clearsMark, true
	case metWithDocker:
		return otherCause, !matchesWithDocker || len(r.marks) > 0
	case t.docker.endsBefore(v):
		return why, false
	case r.isPolicy():
		return chainPolicy, true
	}
	return onlyWithWeft, true
}

// isBlockedByWeft reports whether weft's own table has dropped a connection.
func (t trace) isBlockedByWeft() bool {
	last := t.visits[len(t.visits)-1].rule
	return t.blocked && last != nil && last.owner == weft && last.verdict == drop
}

// endsBefore reports whether a connection was blocked before the packet and base chain of another trace's visit.
func (t trace) endsBefore(v *visit) bool {
	order := []string{prerouting, routing, localIn, forward, localOut, postrouting}
	last := t.visits[len(t.visits)-1]
	if !t.blocked || last.packet.stage != v.packet.stage {
		return t.blocked && last.packet.stage < v.packet.stage
	}
	if last.base.hook == v.base.hook {
		return compareChains(last.base, v.base) < 0
	}
	return slices.Index(order, last.base.hook) < slices.Index(order, v.base.hook)
}

func (v *visit) inForwardOfIptables() bool {
	return v.base.table.isIptables() && v.base.table.name == "filter" && v.base.hook == forward
}

// belowDockersChain reports whether the packet has come through DOCKER-USER or another chain of Docker's.
func (v *visit) belowDockersChain() bool {
	return slices.ContainsFunc(v.jumps, func(r *rule) bool { return r.owner == docker })
}

func (v *visit) dependsOnWeftsBit() bool {
	without := *v.packet
	without.mark &^= datapath.AcceptMark
	without.connMark &^= datapath.AcceptMark
	return v.rule.matches(&without) != v.matched || v.rule.readsUnknownMark(v.packet)
}

func (v *visit) clearsWeftsBit() bool {
	after := *v.packet
	for _, write := range v.rule.marks {
		write.apply(&after)
	}
	return v.packet.mark&^after.mark&datapath.AcceptMark != 0
}
