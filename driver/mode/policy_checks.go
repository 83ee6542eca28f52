package mode

import (
	"errors"
	"fmt"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// checkPolicy rejects a policy without effect, and options that conflict with it.
func checkPolicy(n record.Network) error {
	p, o := n.Options.Policy, n.Options
	if p.Zero() {
		return nil
	}
	if !o.ICC {
		return errors.New("option com.docker.network.bridge.enable_icc=false: has no effect with a policy; " +
			"use policy=closed, which also keeps containers from each other, and remove this option")
	}
	return p.Check()
}

// checkNoPolicy rejects a policy or groups on a macvlan or ipvlan network.
func checkNoPolicy(n record.Network) error {
	if n.Options.Policy.Zero() && len(n.Options.Groups) == 0 {
		return nil
	}
	return fmt.Errorf("options policy, allow, deny, egress_policy and group: "+
		"mode %s has none, because frames between its containers do not pass the host's firewall; "+
		"for a policy on the LAN, use an existing bridge of this host, with -o bridge=br0 in place of mode and parent (docs/lan.md); "+
		"or remove them", n.Mode)
}

// Policy returns the policy table of a network, without containers. s is the network's State.
func Policy(n record.Network, s datapath.State) *policy.Table {
	if len(s.Bridges) == 0 {
		return nil
	}
	at := policy.Place{Bridge: s.Bridges[0].Name, LAN: s.Bridges[0].Existing, NoIPv6: !n.Has(record.IPv6)}
	at.Switched, at.Twin = Switched(n), n.Twin
	at.OwnDNS = n.Options.DNS
	if len(s.VXLANs) > 0 {
		at.Tunnel = s.VXLANs[0].Name
	}
	if subnets := n.RoutedSubnets(); subnets != nil {
		return policy.NewRoutedTable(n.Options.Policy, at, subnets)
	}
	return policy.NewTable(n.Options.Policy, at)
}

// Container returns an endpoint as a container of the network's policy. It has a bridge port only if linked is set.
func Container(e record.Endpoint, linked bool) policy.Container {
	c := policy.Container{Addrs: e.Addrs, Groups: e.Groups}
	if linked {
		c.Port = record.HostEnd(e.ID)
	}
	return c
}
