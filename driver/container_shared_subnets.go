package driver

import (
	"cmp"
	"net/netip"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// A container on two bridges publishes its ports on one of them. It would reply to a client on the other one directly,
// past the host that has to undo the DNAT. So the host masquerades such clients, and applies the policy of the network
// that they share with the container.
//
// An element names the subnet, the bridge and the container's published address. So a client that only routes through
// that bridge keeps its source, and nobody elsewhere gets the gateway's address by forging a source in the subnet.

// sharedSubnet is a subnet on another bridge of a container.
type sharedSubnet struct {
	subnet netip.Prefix
	bridge string
}

// sharedSubnetsLocked returns the subnets of the container's other bridges whose clients need masquerading at the
// endpoint's published ports.
// The caller holds d.mu.
func (d *Driver) sharedSubnetsLocked(n *network, e *endpoint) (list []sharedSubnet) {
	masqueradesAnyway := n.traits.BypassesHost() || n.rec.Options.Reply == record.ReplySame || len(mode.Unrouted(n.rec)) > 0
	if masqueradesAnyway {
		return nil
	}
	for _, sibling := range d.siblings[e.sandbox] {
		other := d.networks[sibling.rec.Network]
		if other == nil || other == n || sibling.deleting || !other.switchesRepliesLocked() {
			continue
		}
		bridge := cmp.Or(other.rec.Options.BridgeName, record.BridgeName(other.rec.ID))
		for _, s := range other.rec.Subnets {
			list = append(list, sharedSubnet{s.Pool.Masked(), bridge})
		}
	}
	return list
}

// switchesRepliesLocked reports whether the network's containers send to published ports through a bridge of weft's,
// but reach each other without being routed.
// The caller holds d.mu.
func (n *network) switchesRepliesLocked() bool {
	return n.rec.Options.Egress == record.EgressDriver && !n.traits.BypassesHost() && n.rec.Mode != record.ModeRouted
}

// sharedSubnetElementsLocked returns the elements that masquerade the clients in e.sharedSubnets. Like hairpin mode, they
// come with the endpoint's first published port, and stay until it leaves.
// The caller holds e.mu or d.mu.
func (e *endpoint) sharedSubnetElementsLocked() (list []datapath.Element) {
	if !e.rec.Hairpin {
		return nil
	}
	for _, s := range e.sharedSubnets {
		if to := e.rec.Addr(record.FamilyOf(s.subnet.Addr())); to.IsValid() {
			list = append(list, datapath.Element{Set: datapath.SetSharedSubnets, Net: s.subnet, Link: s.bridge, To: to})
		}
	}
	return list
}

// policyContainerLocked returns the endpoint as its network's policy sees it.
// The caller holds e.mu or d.mu.
func (e *endpoint) policyContainerLocked(linked bool) policy.Container {
	c := mode.Container(e.rec, linked)
	c.OtherAddrs = e.siblingAddrs
	return c
}
