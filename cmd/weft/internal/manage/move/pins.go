package move

import (
	"context"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/ipam"
)

// These are the values of [ipam.Order.Do].
const (
	pinOrder   = "pin"
	unpinOrder = "unpin"
)

// Pins are the addresses that the plugin pins or unpins while their containers restart. An address is pinned before its
// container stops, so that the lease stays. It is unpinned before the container starts, which can then get it again.
type Pins struct {
	Unpin  bool
	Orders map[string][]ipam.Order // by the container's ID
}

func (j journal) pins() *Pins {
	if j.Task == nil {
		return nil
	}
	return j.Task.Pins
}

// pinSteps returns the step that sends the orders, if this direction of the move needs the operation.
func (p *Plan) pinSteps(operation string, forward bool) []steps.Step {
	pins := p.move.pins()
	if pins == nil {
		return nil
	}
	needed := pinOrder
	if pins.Unpin == forward {
		needed = unpinOrder
	}
	if operation != needed {
		return nil
	}
	send := func(ctx context.Context) error {
		for _, m := range p.move.Members {
			for _, order := range pins.Orders[m.ID] {
				order.Do, order.Name = operation, m.Name
				if err := p.options.Send(ctx, order); err != nil {
					return err
				}
			}
		}
		return nil
	}
	return []steps.Step{{Do: send}}
}
