package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/handover"
)

// successorWait is how long a host's blocks of addresses wait for the successor of a removed network.
const successorWait = 10 * time.Minute

// exportNetwork handles `weft network update` before it removes a network.
func (p *components) exportNetwork(ctx context.Context, req handover.ExportRequest) (any, error) {
	if req.VNI != 0 {
		return p.exportRemotePolicy(ctx, req.VNI)
	}
	x, err := p.driver.ExportNetwork(ctx, req)
	if x == nil {
		return nil, err
	}
	lan, subnets := p.driver.SubnetsOf(req.Network)
	x.State.Reservations = p.ipam.ExportReservations(lan, subnets)
	if req.Removing {
		p.ipam.KeepBlocks(lan, subnets, successorWait)
		return x, nil
	}
	return x, p.ipam.CheckHandover(lan, subnets)
}

// checkSuccessor handles `weft network update` and `weft migrate --network` before they stop a container.
func (p *components) checkSuccessor(ctx context.Context, req handover.CheckRequest) (any, error) {
	if err := p.driver.CheckSuccessor(ctx, req); err != nil {
		return nil, err
	}
	return struct{}{}, p.ipam.CheckSpace(ctx, req.Space)
}

// expectSuccessor handles `weft network update` just before it creates a network.
func (p *components) expectSuccessor(_ context.Context, s handover.Successor) (any, error) {
	p.driver.ExpectSuccessor(s)
	return struct{}{}, nil
}

func (p *components) exportRemotePolicy(ctx context.Context, vni uint32) (*handover.Export, error) {
	policy, set, err := p.cluster.RemotePolicy(ctx, vni)
	if err != nil || set == 0 {
		return nil, err
	}
	return &handover.Export{Overrides: record.PolicyOptions(policy), State: handover.State{Policy: policy.String(), PolicySet: set}}, nil
}

// importNetwork handles `weft network update` after it has created a network.
func (p *components) importNetwork(ctx context.Context, req handover.ImportRequest) (any, error) {
	lan, subnets := p.driver.SubnetsOf(req.Network)
	p.ipam.KeepBlocks(lan, subnets, 0)
	err := p.driver.ImportNetwork(ctx, req)
	err = errors.Join(err, p.ipam.ImportReservations(ctx, lan, subnets, req.State.Reservations))
	return struct{}{}, errors.Join(err, p.ipam.ShareSavedBindings(ctx, lan, subnets))
}
