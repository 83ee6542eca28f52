package move

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/handover"
)

// askPlugin refuses a network that the plugin would refuse once the containers have stopped.
func (p *NetworkPlan) askPlugin(ctx context.Context) error {
	if p.options.Undo || p.options.Socket == "" {
		return nil
	}
	id, err := p.presentID(ctx, p.name())
	if id == "" { // An earlier run has removed the network, so there is nothing to lose.
		return err
	}
	if p.resumed {
		return p.askPluginAfterKill(ctx, id)
	}
	if err := p.checkWithPlugin(ctx, id, p.To); err != nil {
		return p.refusal("the new network, so nothing was changed", err)
	}
	return nil
}

// askPluginAfterKill refuses a repeated update only if its rollback would fail too, since the containers may be down.
func (p *NetworkPlan) askPluginAfterKill(ctx context.Context, id string) error {
	if !p.Updates() {
		return nil
	}
	latest, err := p.latestState(ctx, id)
	if latest == nil {
		return err
	}
	for _, n := range []network{p.From, p.To} {
		n = n.successor()
		handover.SetOptions(n.Options, latest.Overrides) // The plugin refuses a policy that another host has replaced.
		if err = p.checkWithPlugin(ctx, id, n); err == nil {
			return nil
		}
	}
	return p.refusal("both the new and the earlier network, so the update stays unfinished", err)
}

// refusal says what the plugin would refuse, unless the user may not ask it.
func (p *NetworkPlan) refusal(what string, err error) error {
	if errors.Is(err, fs.ErrPermission) && !p.options.Superuser {
		return fmt.Errorf("network %s: only root can ask the plugin, so nothing was changed; repeat the command with sudo", p.name())
	}
	return fmt.Errorf("network %s: the plugin would refuse %s: %w", p.name(), what, err)
}

// checkWithPlugin asks whether n could replace the network with that ID.
func (p *NetworkPlan) checkWithPlugin(ctx context.Context, id string, n network) error {
	req := handover.CheckRequest{
		Predecessor: id, Options: n.Options, Internal: n.Internal, Subnets: n.subnetsToCheck(),
		OwnIPAM: samePlugin(n.IPAM.Driver, n.Driver), Docker: p.dockerMajor(),
	}
	if req.OwnIPAM {
		req.Space = n.IPAM.Options["space"]
	}
	if p.Updates() {
		req.PredecessorOptions = p.From.Options
	} else {
		req.Bridge = p.From.compared().BridgeName()
	}
	err := p.postCheck(ctx, req)
	if err == nil || req.Bridge == "" || req.Bridge != n.Options[record.OptionBridgeName] {
		return err
	}
	// The plugin has taken the bridge for the user's. If Docker has created it, it goes with its network instead.
	req.Options = maps.Clone(req.Options)
	delete(req.Options, record.OptionBridgeName)
	return p.postCheck(ctx, req)
}

func (p *NetworkPlan) postCheck(ctx context.Context, req handover.CheckRequest) error {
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
