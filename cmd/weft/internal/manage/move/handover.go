package move

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/handover"
)

// Updates reports whether the network stays on weft, and gets other options.
func (p *Plan) Updates() bool { return p.move.Handover != nil }

func (p *Plan) export(ctx context.Context, req handover.ExportRequest) (x *handover.Export, err error) {
	if err := admin.Post(ctx, p.options.Socket, admin.PathExport, req, &x); err != nil {
		return nil, fmt.Errorf("network %s: %w", p.updated().name(), err)
	}
	return x, nil
}

// updated returns the network of an update.
func (p *Plan) updated() *replacement { return p.move.Networks[0] }

// restoreStep returns the step that gives a new network the state of the updated one.
func (p *Plan) restoreStep(forward bool) steps.Step {
	restore := func(ctx context.Context) error {
		err := p.restoreState(ctx, forward)
		if err == nil || forward {
			return err
		}
		p.warnings = append(p.warnings, fmt.Sprintf("Warning: not everything was restored: %v", err)) // The containers must return.
		for _, command := range p.restoreCommands() {
			p.warnings = append(p.warnings, "Repeat: "+command)
		}
		return nil
	}
	return steps.Step{Do: restore}
}

// announceSuccessor tells the plugin if n takes the place of one of its networks, so that n does not count as new. Most
// networks pass as new ones too, so a failure is left to the creation.
func (p *Plan) announceSuccessor(ctx context.Context, n network) {
	if p.move.replacementOf(n.Name).From.compared().BuiltIn() || n.compared().BuiltIn() {
		return
	}
	successor := handover.Successor{Options: n.Options}
	for _, s := range n.subnetsToCheck() {
		successor.Subnets = append(successor.Subnets, s.Pool)
	}
	_ = admin.Post(ctx, p.options.Socket, admin.PathExpectSuccessor, successor, new(struct{}))
}

// saveState adds what commands have changed since the plan was made to the journal, with both of its networks.
func (p *Plan) saveState(ctx context.Context) error {
	id, err := p.presentID(ctx, p.updated().name())
	if err != nil {
		return err
	}
	x, err := p.latestState(ctx, id)
	if x == nil {
		return err
	}
	if id != "" && id == p.move.Imported {
		p.move.Handover.HostAddrs = nil
		p.move.Handover.Reservations = nil
	}
	if id == p.updated().From.ID {
		p.move.Handover = &x.State
	} else {
		p.move.Handover.Merge(x.State)
	}
	untyped := maps.Clone(x.Overrides)
	maps.DeleteFunc(untyped, func(key, _ string) bool { return p.move.Changes.hasAny(key) })
	handover.SetOptions(p.updated().From.Options, x.Overrides)
	handover.SetOptions(p.updated().To.Options, untyped)
	p.updated().From.dropRulesIfNamed()
	p.updated().To.dropRulesIfNamed()
	return p.saveJournal()
}

// latestState exports the network with that ID. While an overlay is gone, another host may set a policy, and the plugin
// then refuses the earlier one. So without an ID, the result is that policy, or nil.
func (p *Plan) latestState(ctx context.Context, id string) (*handover.Export, error) {
	if id != "" {
		return p.export(ctx, handover.ExportRequest{Network: id, Removing: true})
	}
	vni, _ := strconv.ParseUint(p.updated().From.Options[record.OptionVNI], 10, 32) // Only an overlay has it.
	if vni == 0 {
		return nil, nil
	}
	x, err := p.export(ctx, handover.ExportRequest{VNI: uint32(vni)})
	if x == nil || x.State.PolicySet < p.move.Handover.PolicySet {
		return nil, err
	}
	return x, nil
}

// restoreCommands returns the commands that repeat the network's reservations and its `weft expose`.
func (p *Plan) restoreCommands() (lines []string) {
	for _, r := range p.move.Handover.Reservations {
		args := []string{r.Name, r.Address.String()}
		if r.MAC != "" {
			args = append(args, r.MAC)
		}
		lines = append(lines, p.options.Sudo+steps.Line("weft address reserve", args...))
	}
	slices.Sort(lines)
	if len(p.move.Handover.HostAddrs) > 0 {
		lines = append(lines, p.exposeCommand())
	}
	return lines
}

func (p *Plan) exposeCommand() string {
	args := []string{p.updated().name()}
	for _, a := range p.move.Handover.HostAddrs {
		args = append(args, a.Addr().String())
	}
	return p.options.Sudo + steps.Line("weft expose", args...)
}

func (p *Plan) restoreState(ctx context.Context, forward bool) error {
	id, err := p.presentID(ctx, p.updated().name())
	if err != nil {
		return err
	}
	state := *p.move.Handover
	if forward && p.move.Changes.hasAny("antispoof") {
		state.Unchecked = false
	}
	req := handover.ImportRequest{Network: id, State: state}
	if err := admin.Post(ctx, p.options.Socket, admin.PathImport, req, new(struct{})); err != nil {
		return err
	}
	p.move.Imported = id
	return p.saveJournal()
}
