package driver

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
)

// A routed network is advertised like an overlay without a port. Its VNI is a hash of its first subnet, so it
// needs no option and no record. If two networks of a host have one number, an overlay wins, or else the first; the
// other's groups stay local, and the log says so.
//
// The map routed_member gives each remote address a class, before the zones are consulted. The class stands for groups
// and zone together, so rules with addresses hold in a cluster too.

// routedGroups exchanges the policy groups of routed networks with the other hosts. No method waits for another host.
type routedGroups interface {
	// Clustered reports whether this host is configured for a cluster.
	Clustered() bool
	// SharesGroups reports whether this host advertises the network to a cluster.
	SharesGroups(n record.Network) bool
	// PublishRouted advertises this host's endpoints of a network.
	PublishRouted(n record.Network, endpoints []record.Endpoint)
	// WithdrawRouted advertises that this host has left the network.
	WithdrawRouted(n record.Network)
	// RoutedParties returns the containers of other hosts, by address. The map is never nil.
	RoutedParties(n record.Network) map[netip.Addr]policy.Party
	// RoutedMembers returns the same containers with their hosts.
	RoutedMembers(id string) []matrix.Member
}

// sharesGroups reports whether the groups of a routed network hold across hosts.
func (d *Driver) sharesGroups(n record.Network) bool {
	return d.routed.SharesGroups(n)
}

// checkRoutedDeny rejects a deny rule between groups on a routed network outside a cluster.
func (d *Driver) checkRoutedDeny(n record.Network) error {
	if n.RoutedVNI() == 0 || d.routed.Clustered() {
		return nil
	}
	for _, rule := range n.Options.Policy.Deny {
		if rule.BetweenMembers() {
			return fmt.Errorf("rule deny %s: in mode routed, it would not hold between hosts without a cluster; "+
				"connect the hosts with `weft cluster token` and `weft cluster join`, or use policy=closed, and allow what is needed", rule)
		}
	}
	return nil
}

// advertiseRouted advertises this host's endpoints of a network, if that is routed.
func (d *Driver) advertiseRouted(n *network) {
	if n.routedVNI == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !n.deleting {
		d.routed.PublishRouted(n.rec, n.holdingLocked())
	}
}

// routedNetworks returns the routed networks that this host advertises.
func (d *Driver) routedNetworks() (list []*network) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if n.routedVNI != 0 && !n.deleting {
			list = append(list, n)
		}
	}
	return list
}

// followRouted gives the kernel the current groups of other hosts, if a routed network has the VNI.
func (d *Driver) followRouted(ctx context.Context, vni uint32) (err error) {
	for _, n := range d.routedNetworks() {
		if n.routedVNI == vni {
			err = join(err, d.applyPolicy(ctx, n.id, nil, true))
		}
	}
	return err
}
