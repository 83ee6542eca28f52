package driver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"strings"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/plugin"
)

// successorID stands for the ID of a network that is only checked.
var successorID = strings.Repeat("0", 64)

// CheckSuccessor returns the error with which the driver would refuse a network once its predecessor is gone. It
// creates nothing, so it misses what only the kernel, a probe of the LAN or the successor's new pools would refuse.
//
// An update must not add what a new network is refused for, but may keep it.
func (d *Driver) CheckSuccessor(ctx context.Context, check handover.CheckRequest) error {
	predecessor, _ := d.networkRecord(check.Predecessor)
	ctx = allocation.WithTenant(ctx, predecessor.Tenant)
	refusal := d.checkRequest(ctx, d.creationRequest(check, check.Options), check)
	if refusal == nil || check.PredecessorOptions == nil {
		return refusal
	}
	if d.checkRequest(ctx, d.creationRequest(check, check.PredecessorOptions), check) == nil {
		return refusal // The changes are the cause.
	}
	changed := maps.Clone(check.Options)
	maps.DeleteFunc(changed, func(key, value string) bool { return check.PredecessorOptions[key] == value })
	if err := record.CheckNewOptions(d.creationRequest(check, changed).Options); err != nil {
		return err
	}
	return d.checkRequest(ctx, asSuccessor(d.creationRequest(check, check.Options)), check)
}

// checkRequest runs the checks of a creation.
func (d *Driver) checkRequest(ctx context.Context, req wire.CreateNetworkRequest, check handover.CheckRequest) error {
	if d.isNewNetwork(req) {
		if err := record.CheckNewOptions(req.Options); err != nil {
			return err
		}
	}
	req.Options = record.RespellOptions(req.Options)
	n, err := d.defineNetwork(ctx, req)
	if err != nil {
		return err
	}
	if err := d.checkBridgeExists(ctx, n); err != nil {
		return err
	}
	lan, err := d.lanOf(ctx, n)
	if err != nil {
		return err
	}
	// The successor's subnets and gateways are written out, whoever chose those of the predecessor.
	lan.Chosen = func(netip.Prefix, netip.Addr) (subnet, address, ours bool) { return false, false, check.OwnIPAM }
	if err := d.admitNetwork(ctx, &n, lan, req); err != nil {
		return err
	}
	return d.checkBesideOthers(ctx, n, check)
}

// creationRequest returns the request that the engine would send for a successor with the given options.
func (d *Driver) creationRequest(check handover.CheckRequest, options map[string]string) wire.CreateNetworkRequest {
	generic := map[string]any{}
	for key, value := range options {
		generic[key] = value
	}
	req := wire.CreateNetworkRequest{
		NetworkID: successorID,
		Options:   map[string]any{plugin.OptionGeneric: generic, plugin.OptionInternal: check.Internal},
	}
	if check.Docker >= 28 {
		req.Options[plugin.OptionEnableIPv4] = true
	}
	for _, s := range check.Subnets {
		data := &wire.IPAMData{Pool: s.Pool.String()}
		if check.OwnIPAM {
			data.AddressSpace = d.ipam.LocalSpace()
		}
		if s.Gateway.IsValid() {
			data.Gateway = netip.PrefixFrom(s.Gateway, s.Pool.Bits()).String()
		}
		if s.Pool.Addr().Is4() {
			req.IPv4Data = append(req.IPv4Data, data)
		} else {
			req.IPv6Data = append(req.IPv6Data, data)
		}
	}
	return req
}

func (d *Driver) checkBridgeExists(ctx context.Context, n record.Network) error {
	name := cmp.Or(n.Options.OVS(), n.Options.Bridge)
	if name == "" {
		return nil
	}
	_, exists, err := d.host.Link(ctx, name)
	if err == nil && !exists {
		return fmt.Errorf("bridge %s does not exist; create it, and repeat this command", name)
	}
	return err
}

// checkBesideOthers checks a successor against the host and its networks, except those that would give way.
func (d *Driver) checkBesideOthers(ctx context.Context, n record.Network, check handover.CheckRequest) error {
	d.change.Lock()
	defer d.change.Unlock()
	if err := d.completeNetworkLocked(ctx, &n, nil); err != nil {
		return err
	}
	if err := d.checkAlone(n); err != nil {
		return err
	}
	for id, o := range d.networks { // Holding d.change keeps d.networks from changing.
		if id == check.Predecessor || o.deleting || o.inactive.Load() || d.abandoned(o) {
			continue
		}
		if err := conflict.Between(d.backends, n, o.rec); err != nil {
			return err
		}
	}
	return d.checkHostSubnets(ctx, n, check.Bridge)
}
