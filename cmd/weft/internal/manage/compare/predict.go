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

// Predict records the present state in the baseline, and returns the lines that name what will differ from it.
func (sc Scope) Predict(ctx context.Context, b *Baseline, containers []engine.Container, before, after Networks) (notes []string, err error) {
	if len(sc.replaced(before, after)) == 0 {
		return nil, nil
	}
	b.Networks = before
	changes := sc.ruleChanges(containers, before, after)
	var explained []string                // the subjects of the lost rules that another line says more about
	if len(sc.Moved(before, after)) > 0 { // A repair is meant to bring routes and ports back.
		if b.Replicas == nil {
			b.Replicas = sc.observe(ctx, containers, before)
		}
		version := sc.dockerVersion(ctx)
		names, err := sc.interfaceChanges(before, after, version)
		if err != nil {
			return nil, err
		}
		effects := sc.ruleEffects(ctx, containers, before, after, version.Major)
		if ctx.Err() != nil {
			return nil, steps.Interrupted(ctx)
		}
		explained = effects.explained
		changes = slices.Concat(sc.networkChanges(before, after), sc.mtuChanges(ctx, before, after), names,
			sc.predictPorts(*b, containers, after), changes,
			effects.changes, sc.engineChanges(containers, before, after), sc.renumberings(containers, before, after),
			sc.zoneChanges(before, after), sc.ufwDockerChanges(containers, before, after))
		notes = append(sc.unknownPorts(before, after, version.Major), effects.notes...)
	}
	changes = append(changes, sc.hostRouteChanges(ctx, b, containers, before, after)...)
	for _, c := range changes {
		b.Announce(c)
		isListed := slices.Contains(notes, c.String())
		if !isListed && !slices.Contains(explained, c.Subject) {
			notes = append(notes, c.String())
		}
	}
	if sc.EngineErr != nil {
		notes = append(notes, fmt.Sprintf("Warning: Docker may have settings that were not compared: %v", sc.EngineErr))
	}
	notes = append(notes, sc.unreadRules(before, after)...)
	return notes, nil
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
