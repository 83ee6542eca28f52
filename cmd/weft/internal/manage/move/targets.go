package move

import (
	"context"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
)

// target is a network as a move or its rollback leaves it.
type target struct {
	network
	forward bool // false in a rollback
	stays   bool // whether the present network remains, and only endpoints change
}

// targets returns the journal's networks in their order, and then those on which only endpoints change.
func (p *Plan) targets(forward bool) (list []target) {
	for _, r := range p.move.Networks {
		t := target{network: r.To, forward: forward}
		if !forward {
			t.network = p.original(r)
		}
		list = append(list, t)
	}
	for _, m := range p.move.Members {
		for _, name := range m.networks() {
			if !slices.ContainsFunc(list, func(t target) bool { return t.Name == name }) {
				list = append(list, target{Name: name, forward: forward, stays: true})
			}
		}
	}
	return list
}

// original returns the network that a rollback creates. A bridge is named after its network's ID, so it gets the
// earlier name as an option if a rule of the host needs that. The plan of an update has seen to that.
func (p *Plan) original(r *replacement) network {
	if p.Updates() {
		n := r.From
		n.Labels = r.To.Labels // The pool is new here too, so the addresses must be fixed.
		return n
	}
	n := r.From.successor()
	if fixed := r.To.Labels[addressesLabel]; fixed != "" && p.move.keepsAddresses(r.name()) {
		n.Labels[addressesLabel] = fixed
	}
	isOfCompose1 := strings.HasPrefix(n.Labels["com.docker.compose.version"], "1.") // It refuses an option that its files lack.
	if p.options.NeedsBridgeName(r.From.compared(), n.compared()) && !isOfCompose1 {
		n.Options[record.OptionBridgeName] = r.From.compared().BridgeName()
	}
	return n
}

// removeSteps returns the steps that remove the present networks, if any.
func (p *Plan) removeSteps(targets []target) (list []steps.Step) {
	if p.Updates() {
		list = append(list, steps.Step{Do: p.saveState})
	}
	for _, t := range targets {
		if t.stays {
			continue
		}
		remove := p.options.Docker.Step("network", "rm", "--", t.Name)
		remove.Skip = func(ctx context.Context) bool {
			id, err := p.presentID(context.WithoutCancel(ctx), t.Name)
			return err == nil && id == ""
		}
		list = append(list, remove)
	}
	return list
}

// createSteps returns the steps that create the networks.
func (p *Plan) createSteps(targets []target) (list []steps.Step) {
	for _, t := range targets {
		switch {
		case t.stays:
		case t.forward && p.move.Task != nil:
			return p.composeSteps()
		case p.Updates():
			list = append(list, p.createStep(t.network), p.restoreStep(t.forward))
		default:
			list = append(list, p.createStep(t.network))
		}
	}
	return list
}

func (p *Plan) createStep(n network) steps.Step {
	create := p.options.Docker.Step(n.createArgs()...)
	// The policy and antispoof are options of an updated network, so it never exists without them. saveState may change
	// them in the journal, whose options n shares.
	create.Do = func(ctx context.Context) error {
		p.announceSuccessor(ctx, n)
		return p.options.Docker.Step(n.createArgs()...).Do(ctx)
	}
	return create
}
