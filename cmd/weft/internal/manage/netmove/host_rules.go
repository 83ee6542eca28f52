package netmove

import (
	"cmp"
	"context"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
)

// nameBridge gives the new bridge a name that the host's rules match, unless the user has typed one.
func (p *Plan) nameBridge() {
	if p.move.Changes.hasAny(record.OptionBridgeName, "bridge") {
		return
	}
	name, note := p.options.BridgeNameOnWeft(p.move.From.compared())
	if name != "" {
		p.move.To.Options[record.OptionBridgeName] = name
	}
	if note != "" {
		p.notes = append(p.notes, note)
	}
}

// keepAddresses lets the running containers keep their addresses, if a rule of the host names one.
func (p *Plan) keepAddresses() {
	old := p.move.Baseline.Networks[p.name()]
	if !p.resumed {
		var rule string
		old.Kept, rule = p.options.AddressesToKeep(p.containers, old, p.move.To.compared())
		if rule != "" {
			p.notes = append(p.notes, compare.KeptAddressesNote(p.name(), rule))
			p.move.Baseline.Networks[p.name()] = old
		}
	}
	if !p.keepsAddresses() {
		return
	}
	if fixed, found := p.move.From.Labels[addressesLabel]; found { // The way back has left it out.
		p.move.To.Labels[addressesLabel] = fixed
	}
	p.fixAddresses()
}

// keepsAddresses reports whether the host's rules need the containers' addresses, after a rollback too.
func (p *Plan) keepsAddresses() bool { return len(p.move.Baseline.Networks[p.name()].Kept) > 0 }

// reconnectStopped gives the members that have stopped their addresses on the original network, which still exists.
func (p *Plan) reconnectStopped(ctx context.Context, runner steps.Runner, n network) error {
	failure := p.followMembers(ctx)
	for _, step := range p.connectAllSteps(n, false) {
		failure = cmp.Or(failure, runner.Run(ctx, step))
	}
	return failure
}
