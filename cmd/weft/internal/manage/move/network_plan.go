package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
)

// NetworkRequest selects a network, and says what to do with it.
type NetworkRequest struct {
	Network string // Network is a name or an ID.
	Driver  string // Driver is the engine's name for the plugin, such as weft:latest.
	Egress  string // Egress is engine or driver. If it is empty, the containers decide.
	Changes Changes
	Update  bool // Update means that the network is on weft, and stays there.
	// PluginNetworks returns weft's networks, which have the settings that Docker does not know.
	PluginNetworks func(context.Context) []status.Network
}

// NetworkPlan moves one network that no Compose project owns from Docker's drivers to weft or back, or updates its
// options. It creates the network again under its name, and edits no file.
type NetworkPlan struct {
	*Plan
	*replacement // the only one in the journal

	request   NetworkRequest
	grants    []compare.Grant
	unchanged bool // whether an update finds the network as it should be
}

// NewNetworkPlan reads a network and its containers. It changes nothing, but keeps other moves out until [Plan.Close].
func NewNetworkPlan(ctx context.Context, o Options, r NetworkRequest) (*NetworkPlan, error) {
	defer progress.Begin(ctx, "reading the network, and testing what works now").End()
	plan, err := Open(ctx, o)
	if err != nil {
		return nil, err
	}
	p := &NetworkPlan{Plan: plan, request: r}
	if err := p.takeOver(); err != nil {
		p.Close()
		return nil, err
	}
	if err := steps.OrInterrupted(ctx, p.prepare(ctx)); err != nil {
		err = p.withDownAfterKill(ctx, err)
		p.Close()
		return nil, err
	}
	return p, nil
}

// takeOver continues the move of a run that did not finish, if the user has asked for that one.
func (p *NetworkPlan) takeOver() error {
	if !p.resumed {
		p.replacement = new(replacement)
		p.move.Networks = []*replacement{p.replacement}
		return nil
	}
	if p.move.Task != nil {
		return p.unfinishedError()
	}
	p.replacement = p.move.Networks[0]
	r := p.request
	sameNetwork := r.Network == p.name() || len(r.Network) >= shortID && strings.HasPrefix(p.From.ID, r.Network)
	sameChanges := r.Changes.IsZero() || slices.Equal(r.Changes.args(), p.move.Changes.args())
	resumes := !r.Update && sameChanges
	if p.Updates() {
		resumes = r.Update && samePlugin(r.Driver, p.To.Driver)
	}
	if !sameNetwork || !resumes {
		return p.unfinishedError()
	}
	if p.Updates() {
		p.notef("Any network that has the name %s now is replaced.", p.name())
	}
	if !sameChanges { // This is the way out if the plugin refuses both the old options and the new ones.
		p.notef("An earlier update of %s did not finish. These changes replace its %s.", p.name(), strings.Join(p.move.Changes.args(), " "))
		p.move.Changes = r.Changes
		return p.applyChanges()
	}
	p.notef("An earlier %s of %s did not finish. This run uses the settings that it has recorded.", p.Verb(), p.name())
	return nil
}

func (p *NetworkPlan) prepare(ctx context.Context) error {
	if !p.resumed {
		if err := p.readNetwork(ctx); err != nil {
			return err
		}
	}
	if p.Empty() {
		return nil
	}
	if err := p.checkSubnetsFree(ctx); err != nil {
		return err
	}
	if err := p.readMembers(ctx); err != nil {
		return err
	}
	if !p.resumed || p.Updates() {
		if err := p.planTarget(ctx); err != nil {
			return err
		}
	}
	if p.Updates() {
		if err := p.noteDrains(ctx); err != nil {
			return err
		}
	}
	if err := p.prepareWayBack(ctx); err != nil || p.reverses() {
		return err
	}
	if err := p.askPlugin(ctx); err != nil {
		return err
	}
	return p.predict(ctx)
}

func (p *NetworkPlan) readNetwork(ctx context.Context) error {
	var found []network
	if _, err := p.options.Docker.Inspect(ctx, engine.Networks, []string{p.request.Network}, &found); err != nil {
		return err
	}
	if len(found) == 0 {
		return fmt.Errorf("network %s: not found; choose one of docker network ls", p.request.Network)
	}
	p.From = found[0]
	p.move.Changes = p.request.Changes
	if p.request.Update {
		return p.readUpdate(ctx)
	}
	if p.Empty() {
		return p.checkSameOptions()
	}
	return cmp.Or(p.checkNetwork(ctx), p.move.Changes.check(p.From))
}

// Empty reports whether the network is where it should go.
func (p *NetworkPlan) Empty() bool {
	switch {
	case p.resumed:
		return false
	case p.Updates():
		return p.unchanged
	case p.options.Undo:
		return p.From.compared().BuiltIn()
	}
	return samePlugin(p.From.Driver, p.request.Driver)
}

// Run is [Plan.Run], with the lines that conclude a success.
func (p *NetworkPlan) Run(ctx context.Context, runner steps.Runner) ([]string, error) {
	return p.run(ctx, runner, p.conclusion())
}
