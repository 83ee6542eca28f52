package rulediff

import (
	"context"
	"slices"
)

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

// queue has the samples that wait. In case the search does not come to an end, the urgent ones come first.
type queue struct {
	urgent, others []candidate
	added          map[sample]bool
}

// add leaves out a sample that was added before.
func (q *queue) add(next candidate) {
	if q.added[next.sample] {
		return
	}
	q.added[next.sample] = true
	if next.urgent {
		q.urgent = append(q.urgent, next)
	} else {
		q.others = append(q.others, next)
	}
}

func (q *queue) isEmpty() bool { return len(q.urgent)+len(q.others) == 0 }

func (q *queue) take() candidate {
	list := &q.urgent
	if len(q.urgent) == 0 {
		list = &q.others
	}
	next := (*list)[0]
	*list = (*list)[1:]
	return next
}

// trySamples tries the first samples, and variants of each that takes a new path through the rules. It reports whether
// it has come to an end.
func (c *comparison) trySamples(ctx context.Context) (complete bool) {
	q := &queue{added: map[sample]bool{}}
	for _, s := range c.firstSamples() {
		q.urgent = append(q.urgent, candidate{sample: s})
	}
	known := map[waypoint]bool{}
	for !q.isEmpty() && c.steps < mostSteps && ctx.Err() == nil {
		next := q.take()
		t := c.followBoth(next.sample, nil)
		c.noteDockersPath(next.sample, t.docker)
		c.judge(ctx, next.sample, t)
		// Kubernetes has rules for each pod. Where these treat both drivers alike, one sample for each is enough.
		isOneOfManyGuests := !next.urgent && isGuestBridge(next.link) && next.aim != nil && next.aim.jumpTo != nil
		if !isOneOfManyGuests && addWaypoints(known, next, t) {
			c.queueVariants(q, next.sample)
		}
	}
	return q.isEmpty()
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

// queueVariants adds the variants for the administrator's rules that a sample meets. It leaves out those that would
// only be dropped with both drivers, or sent to another server, as for the many services of Kubernetes.
func (c *comparison) queueVariants(q *queue, s sample) {
	t := c.recordBoth(s)
	withDocker, withWeft := c.meetingsOf(t.docker), c.meetingsOf(t.weft)
	reordered := false
	for _, visits := range [][]visit{t.docker.visits, t.weft.visits} {
		for i := range visits {
			v := &visits[i]
			if !v.isAdministrators() {
				continue
			}
			traits := c.traitsOf(v.rule)
			_, metWithDocker := withDocker.find(v)
			_, metWithWeft := withWeft.find(v)
			sameWithBoth := metWithDocker && metWithWeft && !traits.tellsDriversApart
			endsElsewhere := v.rule.verdict == drop || v.base.hook == prerouting && !s.server.IsValid() && traits.onlyDiverts
			if sameWithBoth && !v.matched && endsElsewhere {
				continue
			}
			alike := sameWithBoth && !v.base.nat
			for _, variant := range c.variants(s, v) {
				next := candidate{sample: variant, urgent: !alike || v.matched || len(v.rule.marks) > 0}
				if !v.matched {
					next.aim = v.rule
				}
				q.add(next)
			}
			if !reordered && c.olderWeft.sharesPriorityWithWeft(v.base) {
				next := candidate{sample: s, urgent: true}
				next.weftIsNewer = true
				q.add(next)
				reordered = true
			}
		}
	}
}

// ruleTraits is what a rule does with all samples of a comparison.
type ruleTraits struct{ known, onlyDiverts, tellsDriversApart bool }

func (c *comparison) traitsOf(r *rule) ruleTraits {
	if !c.traits[r.index].known {
		c.traits[r.index] = ruleTraits{known: true, onlyDiverts: c.onlyDiverts(r), tellsDriversApart: c.tellsDriversApart(r)}
	}
	return c.traits[r.index]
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
