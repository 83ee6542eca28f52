package compare

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/internal/engine"
)

// Prediction is what a move is expected to change.
type Prediction struct {
	Changes []Change
	Notes   []string // the lines that the user reads, with those of Changes
}

// Opens reports whether traffic may pass that did not before.
func (p Prediction) Opens() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Opens })
}

// Predict records the present state in the baseline, and names what will differ from it.
func (sc Scope) Predict(ctx context.Context, b *Baseline, containers []engine.Container, before, after Networks) (Prediction, error) {
	if len(sc.replaced(before, after)) == 0 {
		return Prediction{}, nil
	}
	b.Networks = before
	p := Prediction{Changes: sc.ruleChanges(before, after)}
	if len(sc.Moved(before, after)) > 0 { // A repair is meant to bring routes and ports back.
		if b.Replicas == nil {
			b.Replicas = sc.observe(ctx, containers, before)
		}
		major, minor := sc.dockerVersion(ctx)
		names, err := sc.interfaceChanges(before, after, []int{major, minor})
		if err != nil {
			return p, err
		}
		effects, notes := sc.ruleEffects(containers, before, after)
		p.Changes = slices.Concat(sc.networkChanges(before, after), sc.mtuChanges(ctx, before, after), names,
			sc.predictPorts(*b, containers, after), p.Changes, sc.skippedRules(containers, before, after),
			effects, sc.engineChanges(containers, before, after))
		p.Notes = append(sc.unknownPorts(before, after, major), notes...)
	}
	p.Changes = append(p.Changes, sc.hostRouteChanges(ctx, b, containers, before, after)...)
	for _, c := range p.Changes {
		b.Announce(c)
		if !slices.Contains(p.Notes, c.String()) { // Replicas have the same changes.
			p.Notes = append(p.Notes, c.String())
		}
	}
	if sc.EngineErr != nil {
		p.Notes = append(p.Notes, fmt.Sprintf("Warning: Docker may have settings that were not compared: %v", sc.EngineErr))
	}
	if sc.Rules.Unread != "" {
		p.Notes = append(p.Notes, "Warning: the firewall was not read: "+sc.Rules.Unread+
			". A port that a rule closes by the containers' addresses or bridges may open unnoticed.")
	}
	return p, nil
}

// dockerVersion returns the engine's version. An unknown one is 0.0, which gets the warnings for old versions.
func (sc Scope) dockerVersion(ctx context.Context) (major, minor int) {
	if info, err := sc.Docker.Info(ctx); err == nil {
		_, _ = fmt.Sscanf(info.ServerVersion, "%d.%d", &major, &minor)
	}
	return major, minor
}
