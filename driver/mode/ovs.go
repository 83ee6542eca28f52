package mode

import (
	"cmp"
	"errors"
	"fmt"
	"maps"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

const pastFirewall = "frames in Open vSwitch do not pass the host's firewall"

// ErrOVSUnchecked is why a network in Open vSwitch has no anti-spoofing.
var ErrOVSUnchecked = errors.New(pastFirewall + ", so weft cannot check senders; leave that to the switch's controller")

var errNoVLANs = errors.New("options vlan and trunks: need a network with -o bridge=ovs:NAME; for a VLAN of a network card, use -o mode=macvlan -o parent=eth0.10")

// ovsTraits returns the traits of a network in a bridge of Open vSwitch. The host is on the bridge's own interface, or
// in a VLAN on BRIDGE.VLAN, if it has such a link.
func ovsTraits(n record.Network, bridge string) Traits {
	if tag := n.Options.VLANs.Tag; tag != 0 {
		bridge = fmt.Sprintf("%.10s.%d", bridge, tag)
	}
	return Traits{LAN: bridge, Gateway: hasEgress(n), MeetsHost: true, Closed: errors.New("the host does not route to containers in Open vSwitch; use the container's own address")}
}

// checkOVS rejects options that need Open vSwitch, or cannot work there.
func checkOVS(n record.Network) error {
	o := n.Options
	switch _, ovs := o.OVS(); {
	case !ovs && o.VLANs.Set():
		return errNoVLANs
	case !ovs:
	case !o.NoAntispoof:
		return fmt.Errorf("option antispoof=true: %w, and remove the option", ErrOVSUnchecked)
	case !o.Policy.Zero() || len(o.Groups) > 0 || !o.ICC:
		return errors.New("options policy, allow, deny, egress_policy, group and enable_icc=false: " + pastFirewall + "; remove them, and filter with the switch's controller")
	case o.Masquerade || o.HostBinding.IsValid():
		return errors.New("options enable_ip_masquerade and host_binding_ipv4: the host does not route for containers in Open vSwitch; remove them")
	}
	return nil
}

// CheckOVSEndpoint is checkOVS for the options of an endpoint. antispoof is set if the user gave that option.
func CheckOVSEndpoint(n record.Network, o record.EndpointOptions, antispoof bool) error {
	switch _, ovs := n.Options.OVS(); {
	case !ovs && o.VLANs.Set():
		return errNoVLANs
	case ovs && antispoof && !o.Sender.Any:
		return fmt.Errorf("endpoint option antispoof=true: %w, and remove the option", ErrOVSUnchecked)
	}
	return nil
}

// ovsEndpoint returns the objects of an endpoint in a bridge of Open vSwitch.
func ovsEndpoint(n record.Network, e record.Endpoint, bridge string, v datapath.Veth) datapath.State {
	v.Master = datapath.OVS
	s := rates(e, v)
	p := datapath.OVSPort{Name: v.Name, Bridge: bridge, Tag: cmp.Or(e.VLANs.Tag, n.Options.VLANs.Tag), Trunks: e.VLANs.Trunks,
		IDs: map[string]string{}, Shaped: e.Rates.In > 0, Marked: len(s.Markers) > 0}
	if p.Trunks == nil {
		p.Trunks = n.Options.VLANs.Trunks
	}
	maps.Copy(p.IDs, e.Labels)
	p.IDs["network"], p.IDs["endpoint"], p.IDs["attached-mac"] = n.ID, e.ID, e.MAC.String()
	if e.Container != "" {
		p.IDs["container"] = e.Container
	}
	s.Veths, s.OVSPorts = []datapath.Veth{v}, []datapath.OVSPort{p}
	return s
}
