package rulediff

import "slices"

const (
	// mostSteps limits how many rules one comparison evaluates, and so the time that it takes.
	mostSteps = 30_000_000
	// recordingSteps is how many evaluations of a rule take as long as recording one.
	recordingSteps = 10
)

// candidate is a sample that waits for its turn.
type candidate struct {
	sample
	aim    *rule // the rule that it is meant to match, or nil
	urgent bool  // whether it was derived from a rule that may work differently
}

// trySamples tries the first samples, and variants of each that takes a new path through the rules. It reports whether
// it has come to an end. In case it does not, the urgent variants come first.
func (c *comparison) trySamples() (complete bool) {
	var urgent, others []candidate
	for _, s := range c.firstSamples() {
		urgent = append(urgent, candidate{sample: s})
	}
	queued := map[sample]bool{}
	known := map[waypoint]bool{}
	for len(urgent)+len(others) > 0 && c.steps < mostSteps {
		queue := &urgent
		if len(urgent) == 0 {
			queue = &others
		}
		next := (*queue)[0]
		*queue = (*queue)[1:]
		t := c.followBoth(next.sample, walk{})
		c.noteDockersPath(next.sample, t.docker)
		c.judge(next.sample, t)
		// Kubernetes has rules for each pod. Where these treat both drivers alike, one sample for each is enough.
		isOneOfManyGuests := !next.urgent && guestBridge.MatchString(next.link) && next.aim != nil && next.aim.jumpTo != nil
		if isOneOfManyGuests || !addWaypoints(known, next, t) {
			continue
		}
		for _, variant := range c.allVariants(next.sample) {
			switch {
			case queued[variant.sample]:
			case variant.urgent:
				urgent = append(urgent, variant)
			default:
				others = append(others, variant)
			}
			queued[variant.sample] = true
		}
	}
	return len(urgent)+len(others) == 0
}

// waypoint is a rule that has matched a packet, or the end of a chain.
type waypoint struct {
	origin                int
	withWeft, weftIsNewer bool
	stage                 stage
	base                  *chain
	rule                  *rule
	mark, connMark        uint32
	// chain and verdict replace rule if that is the sample's aim, and only ends its chain. What follows is then the same
	// for all rules of a long list.
	chain   *chain
	verdict verdict
}

// addWaypoints reports whether a sample has any that no other sample of its origin had.
func addWaypoints(known map[waypoint]bool, s candidate, t traces) (anyNew bool) {
	before := len(known)
	for i, visits := range [][]visit{t.docker.visits, t.weft.visits} {
		for _, v := range visits {
			w := waypoint{
				origin: s.origin, withWeft: i == 1, weftIsNewer: s.weftIsNewer,
				stage: v.packet.stage, base: v.base, rule: v.rule, mark: v.packet.mark, connMark: v.packet.connMark,
			}
			if r := v.rule; r != nil && r == s.aim && !v.base.nat && (r.verdict == accept || r.verdict == back || r.verdict == drop) {
				w.rule, w.chain, w.verdict = nil, r.chain, r.verdict
			}
			known[w] = true
		}
	}
	return len(known) > before
}

// allVariants returns the variants for the administrator's rules that a sample meets. It leaves out those that would
// only be dropped with both drivers, or sent to another server, as for the many services of Kubernetes.
func (c *comparison) allVariants(s sample) (list []candidate) {
	t := c.followBoth(s, walk{records: true})
	withDocker, withWeft := t.docker.meetings(), t.weft.meetings()
	visits := slices.Concat(t.docker.visits, t.weft.visits)
	c.steps += len(visits) * recordingSteps
	for i := range visits {
		v := &visits[i]
		if !v.isAdministrators() {
			continue
		}
		_, metWithDocker := withDocker[v.meeting()]
		_, metWithWeft := withWeft[v.meeting()]
		sameWithBoth := metWithDocker && metWithWeft && !c.tellsDriversApart(v.rule)
		endsElsewhere := v.rule.verdict == drop || v.base.hook == prerouting && !s.server.IsValid() && c.onlyDiverts(v.rule)
		if sameWithBoth && !v.matched && endsElsewhere {
			continue
		}
		alike := sameWithBoth && !v.base.nat
		for _, variant := range c.variants(s, v) {
			next := candidate{sample: variant, urgent: !alike || v.matched || len(v.rule.marks) > 0}
			if !v.matched {
				next.aim = v.rule
			}
			list = append(list, next)
		}
		if c.olderWeft.sharesPriorityWithWeft(v.base) {
			reordered := s
			reordered.weftIsNewer = true
			list = append(list, candidate{sample: reordered, urgent: true})
		}
	}
	return list
}

// onlyDiverts reports whether a rule leads to DNAT, but to none into the network.
func (c *comparison) onlyDiverts(r *rule) bool {
	isDNAT := func(r *rule) bool { return r.verdict == dnat }
	intoNetwork := func(r *rule) bool { return isDNAT(r) && c.network.contains(r.to.Addr()) }
	return leadsTo([]*rule{r}, deepestJump, isDNAT) && !leadsTo([]*rule{r}, deepestJump, intoNetwork)
}

// tellsDriversApart reports whether a rule looks at a mark, or at the name of the bridge.
func (c *comparison) tellsDriversApart(r *rule) bool {
	return r.readsMark() || slices.ContainsFunc(r.conditions, func(cond condition) bool {
		return cond.field.isLink() && cond.hasLink(c.network.Docker.Name) != cond.hasLink(c.network.Weft.Name)
	})
}
