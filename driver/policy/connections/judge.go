package connections

import (
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

// Judge gives the verdict of one policy on recorded connections.
type Judge struct {
	policy  policy.Policy
	context Context
}

// NewJudge returns the Judge for a policy on a network.
func NewJudge(p policy.Policy, c Context) Judge {
	return Judge{policy: p.ForRouted(c.RoutedSubnets).WithOnLink(c.OnLink), context: c}
}

// Decide returns what the firewall does with a connection under the policy.
func (j Judge) Decide(c Connection) policy.Decision {
	proto, from, to := datapath.Proto(c.Protocol), c.From.party(), c.To.party()
	isDNS := c.Port == 53 && (proto == datapath.UDP || proto == datapath.TCP)
	switch {
	case c.To.Kind == Gateway && proto == policy.ICMP:
		return policy.Decision{Allowed: true, By: "the gateway, which always answers pings"}
	case c.To.Kind == Gateway && isDNS && (j.context.OwnDNS || !j.policy.ClosesDNS(from.Groups)):
		return policy.Decision{Allowed: true, By: "the gateway, which always serves DNS"}
	case j.context.EgressAllow && from.Member && !to.Member: // What egress_allow refuses never gets to the record.
		return policy.Decision{Allowed: true, By: "egress_allow"}
	}
	path := policy.Path{RoutedSubnets: j.context.RoutedSubnets, SharesGroups: j.context.SharesGroups, AcrossHosts: c.From.Host != c.To.Host}
	return j.policy.DecideOn(path, from, to, proto, c.Port)
}

// party returns the End as a policy sees it. An unknown address counts as a container without groups.
func (e End) party() policy.Party {
	switch e.Kind {
	case Container, Unknown:
		return policy.Party{Member: true, Groups: e.Groups, Addr: e.Address}
	case Host, Gateway:
		return policy.Party{Host: true}
	default:
		return policy.Party{Addr: e.Address}
	}
}
