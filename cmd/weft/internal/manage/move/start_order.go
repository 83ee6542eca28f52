package move

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/engine"
)

// The ranks of containers by their fixed addresses. Those start first whose addresses a dynamic one could take.
const (
	fixedEverywhere = iota
	fixedOnMovedNetwork
	fixedElsewhere
	fixedNowhere
)

// compareStarts orders the starts of two containers in one stage. The order serves both the move and its rollback.
func (j journal) compareStarts(a, b engine.Container) int {
	return cmp.Or(
		cmp.Compare(j.startRank(a), j.startRank(b)),
		j.dynamicLANAddress(a).Compare(j.dynamicLANAddress(b)), // Docker's IPAM assigns the lowest free address.
		a.State.StartedAt.Compare(b.State.StartedAt),
	)
}

func (j journal) startRank(c engine.Container) int {
	moved := j.usersEndpoints(c)
	others := slices.DeleteFunc(slices.Clone(c.Endpoints), func(e engine.Endpoint) bool {
		return slices.Contains(j.networkNames(), e.NetworkName)
	})
	isDynamic := func(e engine.Endpoint) bool { return !hasFixedAddress(e) }
	fixedHere := slices.ContainsFunc(moved, hasFixedAddress)
	switch {
	case fixedHere && !slices.ContainsFunc(slices.Concat(moved, others), isDynamic):
		return fixedEverywhere
	case fixedHere:
		return fixedOnMovedNetwork
	case slices.ContainsFunc(others, hasFixedAddress):
		return fixedElsewhere
	}
	return fixedNowhere
}

func hasFixedAddress(e engine.Endpoint) bool {
	return e.IPAMConfig.IPv4Address != "" || e.IPAMConfig.IPv6Address != ""
}

// dynamicLANAddress returns a container's first IPv4 address on a moved LAN that the user has not chosen.
func (j journal) dynamicLANAddress(c engine.Container) netip.Addr {
	for _, e := range j.usersEndpoints(c) {
		if onLAN(j.replacementOf(e.NetworkName).From.compared()) && !e.IPAMConfig.Has(e.IPv4) {
			return e.IPv4
		}
	}
	return netip.Addr{}
}

// usersEndpoints returns a container's endpoints on the moved networks, without the addresses that a move has fixed.
func (j journal) usersEndpoints(c engine.Container) (list []engine.Endpoint) {
	m := j.memberOf(c)
	for _, r := range j.Networks {
		if _, attached := m.Endpoints[r.name()]; attached {
			list = append(list, j.endpointOn(target{Name: r.name(), Settings: r.From.Settings}, m))
		}
	}
	return list
}

// inStages groups members by their stages, in ascending order.
func inStages(members []member) (stages [][]member) {
	byStage := map[int][]member{}
	for _, m := range members {
		byStage[m.Stage] = append(byStage[m.Stage], m)
	}
	for _, stage := range slices.Sorted(maps.Keys(byStage)) {
		stages = append(stages, byStage[stage])
	}
	return stages
}

// mayStartAtOnce reports whether the order within a stage does not matter. That is known only in a project, whose
// dependencies are in the stages.
func (p *Plan) mayStartAtOnce(stage []member) bool {
	rank := p.move.startRank(p.lastSeen[stage[0].ID])
	needsOrder := func(m member) bool {
		c := p.lastSeen[m.ID]
		return len(m.Endpoints) == 0 || p.move.startRank(c) != rank || p.move.dynamicLANAddress(c).IsValid()
	}
	return p.move.Task != nil && !slices.ContainsFunc(stage, needsOrder)
}
