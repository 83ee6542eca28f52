package daemon

import (
	"context"
	"errors"

	"github.com/weftnet/weft/internal/handover"
)

// exportNetwork handles `weft network update` before it removes a network.
func (p *components) exportNetwork(ctx context.Context, req handover.ExportRequest) (any, error) {
	x, err := p.driver.ExportNetwork(ctx, req)
	if x == nil {
		return nil, err
	}
	lan, subnets := p.driver.SubnetsOf(req.Network)
	x.State.Reservations = p.ipam.ExportReservations(lan, subnets)
	if req.Removing {
		return x, nil
	}
	return x, p.ipam.CheckHandover(lan, subnets)
}

// importNetwork handles `weft network update` after it has created a network.
func (p *components) importNetwork(ctx context.Context, req handover.ImportRequest) (any, error) {
	lan, subnets := p.driver.SubnetsOf(req.Network)
	err := p.driver.ImportNetwork(ctx, req)
	return struct{}{}, errors.Join(err, p.ipam.ImportReservations(ctx, lan, subnets, req.State.Reservations))
}
