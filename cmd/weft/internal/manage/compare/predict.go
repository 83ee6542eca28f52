package compare

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/dockerversion"
	"github.com/weftnet/weft/internal/engine"
)

// Prediction is what a move is expected to change.
type Prediction struct {
	Changes []Change
	Notes   []string // the lines that the user reads, with those of Changes
}

// Predict records the present state in the baseline, and names what will differ from it.
func (sc Scope) Predict(ctx context.Context, b *Baseline, containers []engine.Container, before, after Networks) (Prediction, error) {
	if len(sc.replaced(before, after)) == 0 {
		return Prediction{}, nil
	}
	b.Networks = before
	p := Prediction{Changes: sc.ruleChanges(containers, before, after)}
	var explained []string                // the subjects of the lost rules that another line says more about
	if len(sc.Moved(before, after)) > 0 { // A repair is meant to bring routes and ports back.
		if b.Replicas == nil {
			b.Replicas = sc.observe(ctx, containers, before)
		}
		version := sc.dockerVersion(ctx)
		names, err := sc.interfaceChanges(before, after, version)
		if err != nil {
			return p, err
		}
		effects := sc.ruleEffects(ctx, containers, before, after, version.Major)
		if ctx.Err() != nil {
			return p, steps.Interrupted(ctx)
		}
		explained = effects.explained
		p.Changes = slices.Concat(sc.networkChanges(before, after), sc.mtuChanges(ctx, before, after), names,
			sc.predictPorts(*b, containers, after), p.Changes,
			effects.changes, sc.engineChanges(containers, before, after), sc.renumberings(containers, before, after),
			sc.zoneChanges(before, after), sc.ufwDockerChanges(containers, before, after))
		p.Notes = append(sc.unknownPorts(before, after, version.Major), effects.notes...)
	}
	p.Changes = append(p.Changes, sc.hostRouteChanges(ctx, b, containers, before, after)...)
	for _, c := range p.Changes {
		b.Announce(c)
		isListed := slices.Contains(p.Notes, c.String())
		if !isListed && !slices.Contains(explained, c.Subject) {
			p.Notes = append(p.Notes, c.String())
		}
	}
	if sc.EngineErr != nil {
		p.Notes = append(p.Notes, fmt.Sprintf("Warning: Docker may have settings that were not compared: %v", sc.EngineErr))
	}
	p.Notes = append(p.Notes, sc.unreadRules(before, after)...)
	return p, nil
}

// unreadRules returns a line if rules may be missing. They decide about the paths of a bridge that moves, unless Docker
// is rootless, and so has a network namespace of its own.
func (sc Scope) unreadRules(before, after Networks) []string {
	isBridge := func(name string) bool { return before[name].Mode() == "bridge" }
	why := cmp.Or(sc.Rules.Unread, sc.Rules.Hidden)
	switch {
	case why != "" && !sc.Undo && !sc.Engine.Rootless && slices.ContainsFunc(sc.Moved(before, after), isBridge):
		return []string{fmt.Sprintf("%sany port may open or close, because the firewall was not read: %s", Unchecked, why)}
	case sc.Rules.Unread != "":
		return []string{"Warning: the firewall was not read: " + why + ". A port that a rule closes by the containers' addresses or bridges may open unnoticed."}
	}
	return nil
}

// dockerVersion returns the engine's version. An unknown one is 0.0, which gets the warnings for old versions.
func (sc Scope) dockerVersion(ctx context.Context) dockerversion.Version {
	info, err := sc.Docker.Info(ctx)
	if err != nil {
		return dockerversion.Version{}
	}
	return dockerversion.Parse(info.ServerVersion)
}
