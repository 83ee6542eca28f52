package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/swarm"
)

// allocator allocates VNIs and tracks nodes for networks that span a swarm.
type allocator interface {
	// Allocate returns a VNI that no other network has, and the data that the nodes need to find each other, for a
	// network with a known ID and Options. After a change of leader, it is called again with the options that it
	// returned.
	Allocate(ctx context.Context, n record.Network) (vni uint32, join string, err error)
	// Encryption returns how a network is encrypted on all nodes.
	Encryption(n record.Network) record.Encryption
	// Free releases the VNI of a network. An unknown network is not an error.
	Free(ctx context.Context, networkID string) error
	// Discover reports a node of the swarm. If self is set, the node is this host, and address carries its data
	// traffic.
	Discover(ctx context.Context, address netip.Addr, runIP bool) error
}

// defaultMode returns the mode of networks that name none.
func (d *Driver) defaultMode() string {
	if d.swarm != nil {
		return record.ModeOverlay
	}
	return record.ModeBridge
}

// nodeLocal is the advice on how to create swarm networks in modes that cannot span hosts.
const nodeLocal = "create it on each node with --config-only, and then once with --scope swarm --config-from and the plugin's local alias as driver"

// allocateNetwork runs on the swarm's leader. The response replaces the user's options on all nodes, so it repeats
// them.
func (d *Driver) allocateNetwork(ctx context.Context, req wire.AllocateNetworkRequest) (wire.AllocateNetworkResponse, error) {
	var resp wire.AllocateNetworkResponse
	if d.swarm == nil {
		return resp, errors.New("swarm network: this driver's networks are local to a node; " +
			"create a --config-only network on each node, and from it one with --scope swarm")
	}
	if err := request.CheckID("network", req.NetworkID); err != nil {
		return resp, err
	}
	generic, err := allocatedOptions(req.Options)
	if err != nil {
		return resp, err
	}
	n, err := record.ParseNetworkOptions(map[string]any{plugin.OptionGeneric: generic}, d.modes(), d.defaultMode())
	if err != nil {
		return resp, err
	}
	if err := d.checkScope(n); err != nil {
		return resp, err
	}
	if n.Options.PolicyName != "" {
		return resp, errSwarmPolicyName
	}
	if _, allocated := req.Options[record.OptionJoin]; !allocated {
		if err := mode.CheckEngineEgress(n); err != nil {
			return resp, err
		}
	}
	n.ID = req.NetworkID
	vni, join, err := d.swarm.Allocate(ctx, n)
	if err != nil {
		return resp, err
	}
	resp.Options = map[string]string{}
	for key, value := range generic {
		resp.Options[key] = fmt.Sprint(value)
	}
	resp.Options[record.OptionMode] = n.Mode
	resp.Options[record.OptionVNI] = strconv.FormatUint(uint64(vni), 10)
	resp.Options[record.OptionJoin] = join
	if d.addsHostFirewall(n, generic) {
		resp.Options[record.OptionHostFirewall] = "true"
	}
	if e := d.swarm.Encryption(n); e != "" {
		resp.Options[record.OptionEncrypted] = string(e)
	}
	return resp, nil
}

// checkScope rejects modes that cannot span a swarm.
func (d *Driver) checkScope(n record.Network) error {
	if d.swarm != nil && !d.traits(n).Spans {
		return fmt.Errorf("mode %s: with SCOPE=global, only mode overlay spans a swarm; %s", n.Mode, nodeLocal)
	}
	return nil
}

// addDerived adds the subnet of -o ipv6_subnet to a swarm network's subnets, because a swarm assigns no IPv6 subnets to
// a plugin's networks.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/cnmallocator/networkallocator.go, allocatePools, allocateNetworkIPs.
func (d *Driver) addDerived(n *record.Network) error {
	s := record.Subnet{Pool: n.Options.IPv6Subnet}
	switch {
	case !s.Pool.IsValid():
		return nil
	case d.swarm == nil || !swarm.IsNetwork(n.ID):
		return fmt.Errorf("option %s: only for networks of a swarm; use --ipv6 --subnet %s (Compose: enable_ipv6: true)", record.OptionIPv6Subnet, s.Pool)
	}
	if i := slices.IndexFunc(n.Subnets, func(s record.Subnet) bool { return s.Gateway.IsValid() }); i >= 0 {
		s.Gateway = n.Derived(n.Subnets[i].Gateway.Addr())
	}
	n.Subnets = append(n.Subnets, s)
	return nil
}

func (d *Driver) freeNetwork(ctx context.Context, req wire.FreeNetworkRequest) (plugin.Empty, error) {
	if d.swarm == nil {
		return plugin.Empty{}, nil
	}
	if err := request.CheckID("network", req.NetworkID); err != nil {
		return plugin.Empty{}, err
	}
	return plugin.Empty{}, d.swarm.Free(ctx, req.NetworkID)
}

// discoverNew handles a new node of the swarm.
func (d *Driver) discoverNew(ctx context.Context, req plugin.DiscoveryNotification) (plugin.Empty, error) {
	if d.swarm == nil || req.DiscoveryType != plugin.DiscoverNode {
		return plugin.Empty{}, nil
	}
	a, err := netip.ParseAddr(req.DiscoveryData.Address)
	if err != nil {
		return plugin.Empty{}, fmt.Errorf("node address %q: not an address", record.Clip(req.DiscoveryData.Address))
	}
	return plugin.Empty{}, d.swarm.Discover(ctx, a.Unmap(), req.DiscoveryData.Self)
}
