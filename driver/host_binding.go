package driver

import (
	"cmp"
	"net/netip"

	"github.com/weftnet/weft/driver/record"
)

// resolveHostBinding returns the value of host_binding_ipv4 for the record of a network. The setting counts only while
// the network has no record.
func (d *Driver) resolveHostBinding(n record.Network) netip.Addr {
	if n.Options.HostBinding.IsValid() || !d.acceptsHostBinding(n) {
		return n.Options.HostBinding
	}
	if old, exists := d.networkRecord(n.ID); exists {
		return old.Options.HostBinding
	}
	return d.hostBinding
}

// acceptsHostBinding reports whether weft publishes the ports of a network.
func (d *Driver) acceptsHostBinding(n record.Network) bool {
	t := d.traits(n)
	return (t.Gateway || t.Routed && !n.Internal && n.Options.Egress != record.EgressNone) && t.Closed == nil
}

// successorHostBinding returns the value of host_binding_ipv4 with which a network's successor publishes its ports on
// the same addresses, whatever the setting is. It is zero if the successor needs no such option.
func (d *Driver) successorHostBinding(n record.Network) netip.Addr {
	if !d.hostBinding.IsValid() || !d.acceptsHostBinding(n) {
		return n.Options.HostBinding
	}
	return cmp.Or(n.Options.HostBinding, netip.IPv4Unspecified())
}
