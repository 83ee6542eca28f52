package netmove

import (
	"cmp"
	"net/netip"

	"github.com/weftnet/weft/internal/engine"
)

// The ranks of containers by their fixed addresses. Those start first whose addresses a dynamic one could take.
const (
	fixedEverywhere = iota
	fixedOnMovedNetwork
	fixedElsewhere
	fixedNowhere
)

// compareStarts orders the starts of two containers. The order serves both the move and its rollback.
func (j journal) compareStarts(a, b engine.Container) int {
	return cmp.Or(
		cmp.Compare(j.startRank(a), j.startRank(b)),
		j.dynamicLANAddress(a).Compare(j.dynamicLANAddress(b)), // Docker's IPAM assigns the lowest free address.
		a.State.StartedAt.Compare(b.State.StartedAt),
	)
}

func (j journal) startRank(c engine.Container) int {
	var fixed, dynamic bool // on the container's other networks
	for _, e := range c.Endpoints {
		if e.NetworkName != j.From.Name {
			fixed = fixed || hasFixedAddress(e)
			dynamic = dynamic || !hasFixedAddress(e)
		}
	}
	fixedHere := hasFixedAddress(j.usersEndpoint(c))
	switch {
	case fixedHere && !dynamic:
		return fixedEverywhere
	case fixedHere:
		return fixedOnMovedNetwork
	case fixed:
		return fixedElsewhere
	}
	return fixedNowhere
}

func hasFixedAddress(e engine.Endpoint) bool {
	return e.IPAMConfig.IPv4Address != "" || e.IPAMConfig.IPv6Address != ""
}

// dynamicLANAddress returns a container's IPv4 address on the moved LAN, unless the user has chosen it.
func (j journal) dynamicLANAddress(c engine.Container) netip.Addr {
	e := j.usersEndpoint(c)
	if !onLAN(j.From.compared()) || e.IPAMConfig.Has(e.IPv4) {
		return netip.Addr{}
	}
	return e.IPv4
}

// usersEndpoint returns a container's endpoint on the moved network, without the addresses that a move has fixed.
func (j journal) usersEndpoint(c engine.Container) engine.Endpoint {
	m := j.memberOf(c)
	if m.Endpoint == nil {
		return engine.Endpoint{}
	}
	return j.endpointOn(network{Name: j.From.Name, Settings: j.From.Settings}, m)
}
