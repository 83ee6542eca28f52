// Package conflict reports which networks cannot coexist: their subnets overlap, or both need the same bridge, VNI or
// parent.
//
// It compares records, and does no I/O. It never removes a network.
package conflict

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/swarm"
)

// Within returns an error if subnets of the network overlap, or if a subnet in mode bridge has no address left for a
// container.
func Within(n record.Network, t mode.Traits) error {
	for i, s := range n.Subnets {
		for _, o := range n.Subnets[:i] {
			if s.Pool.Overlaps(o.Pool) {
				return fmt.Errorf("subnets %s and %s overlap; choose another for one of them", o.Pool, s.Pool)
			}
		}
		if !t.Parent && !t.Spans && s.Pool.IsSingleIP() && s.Gateway.IsValid() {
			return fmt.Errorf("subnet %s has one address, which is the gateway's; choose a larger --subnet", s.Pool)
		}
	}
	return nil
}

// Between returns an error if n cannot coexist with o.
func Between(backends map[string]mode.Backend, n, o record.Network) error {
	mine, its := backends[n.Mode], backends[o.Mode]
	on, other := mine.Traits(n), its.Traits(o)
	if err := betweenTenants(n, o, on, other); err != nil {
		return err
	}
	for _, s := range n.Subnets {
		for _, t := range o.Subnets {
			// Several networks on a LAN may share its subnet: the IPAM, or the LAN's
			// DHCP server, assigns no address twice.
			sameLAN := s.Pool == t.Pool && onOneLAN(n, o, on, other)
			// No IPAM knows an ipv6_subnet, so an overlap with it is a mistake.
			derived := s.Pool == n.Options.IPv6Subnet || t.Pool == o.Options.IPv6Subnet
			if s.Pool.Overlaps(t.Pool) && !sameLAN && (derived || !mayOverlap(n, o, on, other)) {
				option, toShare := "--subnet", ""
				switch {
				case s.Pool == n.Options.IPv6Subnet:
					option = "-o " + record.OptionIPv6Subnet + "="
				case s.Pool != t.Pool || !other.Parent || other.LAN == "":
				case on.Parent:
					toShare = fmt.Sprintf("to share that LAN, use -o parent=%s; else ", o.Parent())
				case !on.Spans:
					toShare = fmt.Sprintf("for containers with addresses on that LAN, use -o mode=%s -o parent=%s; else ", o.Mode, o.Parent())
				}
				return fmt.Errorf("subnet %s overlaps with one of network %s; %schoose another %s, %s",
					s.Pool, record.Short(o.ID), toShare, option, forgetHint(o.ID))
			}
		}
	}
	if n.VNI != 0 && n.VNI == o.VNI {
		return fmt.Errorf("VNI %d: network %s has it; choose another with -o vni=", n.VNI, record.Short(o.ID))
	}
	if on.Parent && other.Parent {
		for _, a := range mode.Trial(mine, n) {
			for _, b := range mode.Trial(its, o) {
				if err := onOneParent(a, b, o.ID); err != nil {
					return err
				}
			}
		}
	}
	if !namesBridge(n) && !namesBridge(o) {
		return nil // bridge names derived from IDs always differ, and there may be a thousand networks to compare
	}
	for _, b := range mine.Network(n).Bridges {
		for _, other := range its.Network(o).Bridges {
			if b.Name != other.Name {
				continue
			}
			if b.Existing && other.Existing {
				return onOneBridge(n, o)
			}
			return fmt.Errorf("bridge %s belongs to network %s; choose another name, %s", b.Name, record.Short(o.ID), forgetHint(o.ID))
		}
	}
	return nil
}

// onOneLAN reports whether two networks have one link to a LAN, under the name that the user wrote or its present one.
func onOneLAN(n, o record.Network, on, other mode.Traits) bool {
	if on.LAN == "" || other.LAN == "" {
		return false
	}
	return on.LAN == other.LAN || cmp.Or(n.Parent(), on.LAN) == cmp.Or(o.Parent(), other.LAN)
}

// onOneBridge returns an error if two networks on an existing bridge differ in whether they isolate their containers,
// because the containers of the open network could relay traffic between the isolated containers. It also rejects a
// second policy, because the bridge cannot distinguish the groups of two networks.
func onOneBridge(n, o record.Network) error {
	switch {
	case !n.Options.Policy.Zero() && !o.Options.Policy.Zero():
		return fmt.Errorf("bridge %s: network %s uses it with a policy, and a bridge has one; give this network none, or another bridge",
			n.Options.Bridge, record.Short(o.ID))
	case n.Options.ICC == o.Options.ICC:
		return nil
	}
	return fmt.Errorf("bridge %s: network %s uses it with com.docker.network.bridge.enable_icc=%t; use the same, or another bridge",
		n.Options.Bridge, record.Short(o.ID), o.Options.ICC)
}

// namesBridge reports whether the user chose the network's bridge.
func namesBridge(n record.Network) bool { return n.Options.Bridge != "" || n.Options.BridgeName != "" }

// onOneParent returns an error if sub-interfaces of two networks cannot share a parent. The kernel
// allows either macvlan or ipvlan on a parent. Mode and flag of ipvlan belong to the parent, so a
// second mode would change the first network's. A macvlan in mode passthru allows no other
// sub-interface.
//
// Upstream: Linux 6.1.195: drivers/net/ipvlan/ipvlan_main.c, ipvlan_link_new.
func onOneParent(a, b datapath.Child, other string) error {
	what := ""
	switch {
	case a.Parent != b.Parent:
		return nil
	case a.Kind != b.Kind:
		what = "mode=" + b.Kind
	case a.Mode == "passthru" || b.Mode == "passthru":
		return fmt.Errorf("parent %s: a network with macvlan_mode=passthru must be alone on it, and network %s uses it; use another parent or a VLAN",
			a.Parent, record.Short(other))
	case a.Kind == record.ModeIPvlan && a.Mode != b.Mode:
		what = "ipvlan_mode=" + b.Mode
	case a.Kind == record.ModeIPvlan && a.Flag != b.Flag:
		what = "ipvlan_flag=" + b.Flag
	default:
		return nil
	}
	return fmt.Errorf("parent %s: network %s uses it with %s; use the same, another parent, or a VLAN", a.Parent, record.Short(other), what)
}

// forgetHint returns the advice on removing a conflicting network, including one that was deleted
// while the plugin was stopped.
func forgetHint(id string) string {
	return fmt.Sprintf("or remove that network (if `docker network ls` does not show it, with `weft network forget %s`)", record.Short(id))
}

// ErrHostIsGateway is the error of [Exposed] for an overlay with egress=driver or dns=true.
var ErrHostIsGateway = errors.New("the host has the gateway's address on the network, and can have no other")

// Exposed returns an error if this host cannot have an address of its own on the network.
func Exposed(n record.Network, t mode.Traits) error {
	switch {
	case n.Tenant != "":
		return fmt.Errorf("network %s is of tenant %s, in whose subnets the host has no address; publish ports with -p", record.Short(n.ID), n.Tenant)
	case !t.Spans:
		return fmt.Errorf("network %s is not an overlay network: the host reaches its containers already, or with -o host_access=true on a LAN",
			record.Short(n.ID))
	case swarm.IsNetwork(n.ID):
		return errors.New("a swarm removes its network from a host with the last container there, and would take the host's address with it; " +
			"use a network created on this host")
	case n.Options.Egress == record.EgressDriver, n.Options.DNS:
		return ErrHostIsGateway
	}
	return nil
}
