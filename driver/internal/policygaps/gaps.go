// Package policygaps finds the containers that a network's policy seems to restrict, and would miss. It only returns
// errors; the driver decides which networks refuse such a container.
package policygaps

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/remedy"
)

// CheckGroups returns an error if a deny rule has a container's name or service as a group, which the container lacks.
func CheckGroups(n record.Network, e record.Endpoint, name string) error {
	container := matrix.Member{Names: []string{name}, Groups: e.Groups}
	rule, group, found := container.MissedDeny(n.Options.Policy, matrix.Service{})
	if !found {
		return nil
	}
	return fmt.Errorf("container %s: has no option group, so `deny %s` would not apply to it; %s", name, rule, remedy.ChooseGroup(group))
}

// CheckHostDNS returns an error if the engine would resolve the names of a container without --dns, although the policy
// closes its DNS queries. publishes is set if the container has a port beyond the host's loopback addresses.
func CheckHostDNS(n record.Network, e record.Endpoint, publishes bool) error {
	if !mode.WithRouteChosen(n, e, publishes).KeepsRoute {
		return nil
	}
	return fmt.Errorf("%s; to let them leave, %s; if this network is a backend, and another publishes the ports, give it `internal: true`",
		DNSLeaves(n), howToAllowDNS(n.Options.Policy, e.Groups))
}

func howToAllowDNS(p policy.Policy, groups []string) string {
	if rule, found := p.RuleForDNS(groups); found {
		return "add `" + rule.String() + "` to the allow rules"
	}
	return "narrow the deny rule, so that it leaves `lan udp 53` open"
}

// DNSLeaves describes such a container, with the cure.
func DNSLeaves(n record.Network) string {
	return "the container serves outside clients and has no --dns, so Docker resolves its names past the policy; to close its DNS queries, " +
		remedy.OwnDNS("it", closedServer(n))
}

// closedServer returns the DNS server with which a container finds other containers, and no outside name.
func closedServer(n record.Network) string {
	i := slices.IndexFunc(n.Subnets, func(s record.Subnet) bool { return s.Gateway.IsValid() })
	if n.Options.DNS && i >= 0 {
		return n.Subnets[i].Gateway.Addr().String()
	}
	return remedy.NoDNSServer
}
