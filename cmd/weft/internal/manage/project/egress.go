package project

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
)

// chooseEgress keeps the programs working that read ports from Docker. A service that lacks only Traefik's port
// label gets the label. The networks of the other services get egress=engine. If a container would lose a path by that,
// the user has to choose.
func (p *Plan) chooseEgress(ctx context.Context, override map[string]network) error {
	plain := p.networksAfter(override)
	keys := map[string]string{}
	for key := range override {
		keys[p.config.networkName(key)] = key
	}
	p.labels = p.missingLabels()
	scope := p.scope()
	reasons := scope.EngineEgressReasons(sortedKeys(keys), plain, p.options.Egress)
	for name := range reasons {
		compare.SetEngineEgress(override[keys[name]].Options)
	}
	before, after := p.networksBefore(), p.networksAfter(override)
	for _, service := range sortedKeys(p.labels) {
		if !p.comparedContainer(p.containersOf(service)[0]).LosesKnownPorts(before, after) {
			delete(p.labels, service)
			continue
		}
		if err := p.planRecreation(ctx, service); err != nil {
			return err
		}
		p.notef("Docker will not tell Traefik the port of %s, so that gets a label with it.", service)
	}
	if p.options.Egress != "" {
		return nil
	}
	for _, name := range sortedKeys(reasons) {
		note, err := compare.EngineEgressNote(name, reasons[name], scope.EngineEgressLosses(name, before, plain, after))
		if err != nil {
			return err
		}
		p.notes = slices.Concat(p.notes, []string{note}, scope.EngineEgressClosings(name, plain))
	}
	return nil
}

// missingLabels returns the labels of each service that needs Docker to know its ports only for want of them.
func (p *Plan) missingLabels() map[string][]string {
	byService := map[string][]string{}
	for _, c := range p.containers {
		labels := portreader.MissingTraefikLabels(c)
		if len(labels) > 0 && !p.config.Services[c.Service].isJob && p.readers.Reason(withLabels(c, labels)) == "" {
			byService[c.Service] = labels
		}
	}
	return byService
}

// withLabels returns a container with further labels, which are KEY=VALUE.
func withLabels(c engine.Container, labels []string) engine.Container {
	c.Config.Labels = maps.Collect(maps.All(c.Config.Labels))
	maps.Insert(c.Config.Labels, maps.All(labelMap(labels)))
	return c
}

func labelMap(labels []string) map[string]string {
	byKey := map[string]string{}
	for _, label := range labels {
		key, value, _ := strings.Cut(label, "=")
		byKey[key] = value
	}
	return byKey
}
