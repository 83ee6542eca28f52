package rulediff

import "slices"

// isHarmless is the list of the differences between the drivers that do not count. docs/moving.md has them all.
// Two more never show: see [walk.isIgnored] and [comparison.mayLeadToPeer].
func isHarmless(s sample, t traces) bool {
	// A rule that redirects a port of any address also takes the packets for containers, which Docker drops before it.
	redirectsDirectAccess := s.direct && t.docker.blocked && t.weft.diverted != nil
	admittedToHost := s.inside == theHost && t.weft.passage == passage{} && slices.ContainsFunc(t.weft.visits, admitsWeftToHost)
	return redirectsDirectAccess || admittedToHost || slices.ContainsFunc(t.docker.visits, func(v visit) bool {
		if v.rule == nil || v.rule.owner != docker || !v.base.nat {
			return false
		}
		leavesBridgeToProxy := v.rule.verdict == back && v.rule.chain.name == "DOCKER" // as older engines do
		publishesOnOtherNetwork := v.rule == t.docker.diverted
		return leavesBridgeToProxy || publishesOnOtherNetwork
	})
}

// admitsWeftToHost reports whether a rule for the host's own ports names weft's bridges, as the manual's for DNS does.
func admitsWeftToHost(v visit) bool {
	namesWeft := func(c condition) bool { return c.namesWeft() }
	return v.isAdministrators() && v.base.hook == localIn && slices.ContainsFunc(v.rule.conditions, namesWeft)
}
