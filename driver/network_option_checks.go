package driver

import (
	"context"
	"slices"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/swarm"
)

// isNewNetwork reports whether a user has just typed the options of a request. Only then may weft refuse a value that
// an existing network may have. A swarm sends the options of its networks whenever a node needs one, and
// `weft network update` sends those of the network that it replaces.
func (d *Driver) isNewNetwork(req wire.CreateNetworkRequest) bool {
	_, restored := req.Options[plugin.OptionRestored]
	_, exists := d.networkRecord(req.NetworkID)
	return !restored && !exists && !isSuccessor(req) && !swarm.IsNetwork(req.NetworkID)
}

// createAsMeant creates a network with the meaning that the user gave its options: see [record.RespellOptions].
func (d *Driver) createAsMeant(ctx context.Context, req wire.CreateNetworkRequest) error {
	if swarm.IsNetwork(req.NetworkID) {
		return d.createFromRequest(ctx, req) // All nodes must agree on the options, so only the swarm's leader rewrites them.
	}
	respelled := req
	respelled.Options = record.RespellOptions(req.Options)
	if d.isNewNetwork(req) {
		return d.createNewNetwork(ctx, req, respelled)
	}
	err := d.createFromRequest(ctx, respelled)
	if err != nil && !record.Equal(respelled.Options, req.Options) {
		// The network may exist already, with options that are valid only as they were typed.
		return d.createFromRequest(ctx, req)
	}
	return err
}

// createNewNetwork creates a network whose options a user has just typed. It refuses options that do not mean what they
// seem to.
func (d *Driver) createNewNetwork(ctx context.Context, typed, respelled wire.CreateNetworkRequest) error {
	if err := record.CheckNewOptions(typed.Options); err != nil {
		return err
	}
	if err := d.createFromRequest(ctx, respelled); err != nil {
		return err
	}
	d.noteFixedSubnets(ctx, typed.NetworkID)
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.networks[typed.NetworkID]; n != nil {
		n.isNew.Store(true)
	}
	return nil
}

// checkEndpointMisreads refuses, on a new network, an endpoint option that does not mean what it seems to. On other
// networks, it only warns: the engine sends the options again at each start of a container, which may have run with
// them before.
func (d *Driver) checkEndpointMisreads(n *network, req plugin.CreateEndpointRequest) error {
	allowed, _ := req.Options["allowed_addresses"].(string)
	err := record.CheckAllowedAddresses(allowed)
	if err == nil || n.isNew.Load() {
		return err
	}
	d.log.WithField("network", req.NetworkID).WithField("endpoint", req.EndpointID).Warn(err)
	return nil
}

// allocatedOptions returns the options of a swarm's network for its nodes. The options of a new network are checked and
// respelled. A new leader receives the options that the previous leader returned, and keeps them.
func allocatedOptions(typed map[string]string) (map[string]any, error) {
	generic := make(map[string]any, len(typed))
	for key, value := range typed {
		generic[key] = value
	}
	raw := map[string]any{plugin.OptionGeneric: generic}
	if _, allocated := typed[record.OptionJoin]; allocated {
		return generic, nil
	}
	if err := record.CheckNewOptions(raw); err != nil {
		return nil, err
	}
	return record.RespellOptions(raw)[plugin.OptionGeneric].(map[string]any), nil
}

// checkIPAMOptions refuses a new network whose IPAM options do not do what they seem to. A network that may have been
// created earlier always passes.
func (d *Driver) checkIPAMOptions(n record.Network, req wire.CreateNetworkRequest) error {
	if !d.isNewNetwork(req) {
		return nil
	}
	for _, data := range slices.Concat(req.IPv4Data, req.IPv6Data) {
		subnets, err := request.Subnets([]*wire.IPAMData{data})
		if err == nil && len(subnets) > 0 {
			err = d.ipam.CheckNewNetwork(data.AddressSpace, d.traits(n).LAN, subnets[0].Pool)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// warnOfAccidentalAnycast logs each subnet of mode routed in which weft's IPAM assigns any address without asking other
// hosts. That is no error: the network may be on one host, or all its containers may have --ip. The engine does not tell
// a driver the ranges of its own IPAM, so only `weft doctor` checks those.
func (d *Driver) warnOfAccidentalAnycast(n record.Network) {
	if n.Mode != record.ModeRouted {
		return
	}
	for _, s := range n.Subnets {
		if alone, _ := d.ipam.Source("", s.Pool); alone == s.Pool {
			d.log.WithField("network", n.ID).Warnf("subnet %s: other hosts with this network assign the same addresses, which become anycast; "+
				"give each host its own --ip-range, use --ipam-opt space=NAME, or give every container a fixed address", s.Pool)
		}
	}
}
