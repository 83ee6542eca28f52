package netmove

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/handover"
)

// askPlugin refuses a network that the plugin would refuse once the containers have stopped.
func (p *Plan) askPlugin(ctx context.Context) error {
	if p.options.Undo || p.options.Socket == "" {
		return nil
	}
	err := p.checkWithPlugin(ctx, p.move.To)
	if err == nil {
		return nil
	}
	if !p.resumed {
		return fmt.Errorf("network %s: the plugin would refuse the new network, so nothing was changed: %w", p.name(), err)
	}
	if !p.Updates() || p.checkWithPlugin(ctx, p.move.From) == nil { // The rollback brings the containers back.
		return nil
	}
	return fmt.Errorf("network %s: the plugin would refuse both the new and the earlier network, so the update stays unfinished: %w", p.name(), err)
}

func (p *Plan) checkWithPlugin(ctx context.Context, n network) error {
	id, err := p.presentID(ctx)
	if err != nil {
		return err
	}
	req := handover.CheckRequest{
		Predecessor: id, Options: n.Options, Internal: n.Internal, Subnets: n.subnetsToCheck(),
		OwnIPAM: samePlugin(n.IPAM.Driver, n.Driver), Docker: p.dockerMajor(),
	}
	if req.OwnIPAM {
		req.Space = n.IPAM.Options["space"]
	}
	if !p.Updates() {
		req.Bridge = p.move.From.compared().BridgeName()
	}
	err = p.postCheck(ctx, req)
	if err == nil || req.Bridge == "" || req.Bridge != n.Options[record.OptionBridgeName] {
		return err
	}
	// The plugin has taken the bridge for the user's. If Docker has created it, it goes with its network instead.
	req.Options = maps.Clone(req.Options)
	delete(req.Options, record.OptionBridgeName)
	return p.postCheck(ctx, req)
}

func (p *Plan) postCheck(ctx context.Context, req handover.CheckRequest) error {
	err := admin.Post(ctx, p.options.Socket, admin.PathCheckSuccessor, req, new(struct{}))
	if errors.Is(err, admin.ErrOlderPlugin) {
		return nil
	}
	return err
}

// subnetsToCheck returns the subnets of a network. Where the definition has no gateway, it assumes the first address,
// except on a LAN.
func (n network) subnetsToCheck() (list []handover.Subnet) {
	for _, given := range n.IPAM.Config {
		s := handover.Subnet{Pool: hostrules.ParsePrefix(given.Subnet), Gateway: hostrules.ParsePrefix(given.Gateway).Addr()}
		if s.Pool.Bits() <= 0 {
			continue
		}
		if !s.Gateway.IsValid() && !onLAN(n.compared()) {
			s.Gateway = s.Pool.Addr().Next()
		}
		list = append(list, s)
	}
	return list
}
