package mode

import (
	"cmp"
	"errors"
	"maps"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// ErrOVSUnchecked is why a network in Open vSwitch has no anti-spoofing.
var ErrOVSUnchecked = errors.New("antispoof: frames in Open vSwitch do not pass the host's firewall; " +
	"leave it off, and let the switch's controller check senders")

// CheckOVS rejects options that need Open vSwitch, or cannot work there.
func CheckOVS(o record.Options) error {
	switch {
	case o.OVS() == "" && (o.VLAN != 0 || o.Trunks != nil):
		return errors.New("options vlan and trunks: need a network with -o bridge=ovs:NAME; " +
			"for a VLAN of a network card, use -o mode=macvlan -o parent=eth0.10")
	case o.OVS() == "":
	case !o.NoAntispoof:
		return ErrOVSUnchecked
	case !o.Policy.Zero() || len(o.Groups) > 0 || !o.ICC || o.Masquerade:
		return errors.New("policies, groups, enable_icc=false and masquerading: frames in Open vSwitch do not pass the host's firewall; " +
			"leave these to the switch's controller")
	}
	return nil
}

// ovsEndpoint returns the objects of an endpoint in a bridge of Open vSwitch.
func ovsEndpoint(n record.Network, e record.Endpoint, v datapath.Veth) datapath.State {
	v.Master = datapath.OVS
	s, ids := rates(n, e, v), map[string]string{"container": e.Container}
	maps.Copy(ids, e.Labels)
	ids["network"], ids["endpoint"], ids["attached-mac"] = n.ID, e.ID, e.MAC.String()
	maps.DeleteFunc(ids, func(_, value string) bool { return value == "" })
	s.Veths, s.OVSPorts = []datapath.Veth{v}, []datapath.OVSPort{{Name: v.Name, Bridge: n.Options.OVS(), Tag: cmp.Or(e.VLAN, n.Options.VLAN),
		Trunks: n.Options.Trunks, IDs: ids, Shaped: e.Rates.In > 0, Marked: len(s.Markers) > 0}}
	return s
}
