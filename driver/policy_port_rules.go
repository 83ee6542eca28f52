package driver

import (
	"reflect"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// An endpoint's published ports obey the policies of its container's other networks that name them; see
// [policy.PortRules]. Like the rest that an endpoint knows of its siblings, they are updated by updateSiblings.

// portRules is an endpoint's [policy.PortRules] with their elements, which take long to compute.
type portRules struct {
	policy.PortRules
	elements []datapath.Element
}

// membershipLocked returns an endpoint's policy and groups.
// The caller holds d.mu.
func (n *network) membershipLocked(e *endpoint) policy.Membership {
	return policy.Membership{Network: n.id, Policy: n.rec.Options.Policy.WithOnLink(n.table.Load().OnLink()), Groups: e.rec.Groups}
}

// wantedPortRulesLocked returns the rules for an endpoint's ports, or the zero value if no other network names one.
// The caller holds d.mu.
func (d *Driver) wantedPortRulesLocked(n *network, e *endpoint) (rules policy.PortRules) {
	if n.rec.Options.Egress != record.EgressDriver || n.rec.Options.Publish == record.PublishAll {
		return rules
	}
	for _, sibling := range d.siblings[e.sandbox] {
		other := d.networks[sibling.rec.Network]
		if other == nil || other == n || sibling.deleting || other.rec.Options.Egress != record.EgressDriver {
			continue
		}
		if m := other.membershipLocked(sibling); len(m.NamedPorts()) > 0 {
			rules.Others = append(rules.Others, m)
		}
	}
	if len(rules.Others) == 0 {
		return rules
	}
	o := n.rec.Options
	rules.Own = n.membershipLocked(e)
	rules.Unprotected = o.Bridge != "" || o.Gateway4 == record.GatewayUnprotected || o.Gateway6 == record.GatewayUnprotected
	slices.SortFunc(rules.Others, func(a, b policy.Membership) int { return strings.Compare(a.Network, b.Network) })
	return rules
}

// hasPortRulesLocked reports whether one network of a container names ports that it may publish on another.
// The caller holds d.mu.
func (d *Driver) hasPortRulesLocked(sandbox string) bool {
	return slices.ContainsFunc(d.siblings[sandbox], func(e *endpoint) bool {
		n := d.networks[e.rec.Network]
		return n != nil && len(d.wantedPortRulesLocked(n, e).Others) > 0
	})
}

func (r portRules) equal(wanted policy.PortRules) bool { return reflect.DeepEqual(r.PortRules, wanted) }

// updatedTo returns the wanted rules with their elements for an endpoint.
func (r portRules) updatedTo(wanted policy.PortRules, e record.Endpoint) portRules {
	if r.equal(wanted) {
		return r
	}
	return portRules{wanted, wanted.Elements(e.Addrs)}
}

// hasPortsLocked reports whether the endpoint has had a published port since its Join, or can have one at its own address.
// The caller holds e.mu or d.mu.
func (e *endpoint) hasPortsLocked(n *network) bool {
	return e.rec.Hairpin || n.rec.Options.Gateway4 == record.GatewayRouted || n.rec.Options.Gateway6 == record.GatewayRouted
}

// portRulesLocked returns the rules that are in effect at the endpoint's addresses.
// The caller holds e.mu or d.mu.
func (e *endpoint) portRulesLocked(n *network) policy.PortRules {
	if !e.hasPortsLocked(n) {
		return policy.PortRules{}
	}
	return e.portRules.PortRules
}

// portRuleElementsLocked returns the elements of those rules, and those that record the connections for the other
// networks' lists.
// The caller holds e.mu or d.mu.
func (e *endpoint) portRuleElementsLocked(n *network) []datapath.Element {
	if len(e.portRulesLocked(n).Others) == 0 {
		return nil
	}
	if n.rec.Records() {
		return e.portRules.elements
	}
	return slices.Concat(e.portRules.elements, mode.RecordedAddresses(e.rec))
}
