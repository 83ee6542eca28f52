package move

import (
	"context"
	"maps"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// Grants returns the values of allowed_addresses that the containers need on weft. The user has to agree to them.
func (p *NetworkPlan) Grants() []compare.Grant { return p.grants }

// planAllowedAddresses covers the containers that use other addresses than their own on one of Docker's bridges.
func (p *NetworkPlan) planAllowedAddresses(ctx context.Context) {
	if p.From.Driver != record.ModeBridge {
		return
	}
	senders, err := p.options.Senders(ctx, p.containers, p.name(), p.From.compared())
	if err != nil {
		p.notef("Warning: %v", err)
	}
	p.noteStandbys()
	for _, s := range senders {
		p.allowAddresses(s)
	}
}

// allowAddresses adds the option to the endpoint that a sender gets on weft.
func (p *NetworkPlan) allowAddresses(s compare.Sender) {
	p.notes = append(p.notes, s.Notes()...)
	i := slices.IndexFunc(p.containers, func(c engine.Container) bool { return c.Name == s.Service })
	c := p.containers[i]
	m := &p.move.Members[p.move.indexOf(c)]
	endpoint := m.Endpoints[p.name()]
	g, needed := s.Grant(p.To.compared(), endpoint.DriverOpts)
	if !needed {
		return
	}
	endpoint.DriverOpts = maps.Collect(maps.All(endpoint.DriverOpts))
	endpoint.DriverOpts[compare.OptionAllowedAddresses] = g.Value
	m.Wanted = map[string]engine.Endpoint{p.name(): endpoint}
	disconnect := steps.Line("docker network disconnect", p.name(), c.Name)
	connect := p.options.Docker.ConnectStep(c.Name, endpoint).Line
	g.Remedy = "type: " + disconnect + " && " + connect
	p.grants = append(p.grants, g)
	if g.Obstacle == "" {
		p.notes = append(p.notes, g.Note())
	}
	if c.Service != "" {
		p.notef("Compose recreates %s without that option. To keep it, write %s: %q below driver_opts of this network in the service %s.",
			c.Name, compare.OptionAllowedAddresses, g.Value, c.Service)
	}
}

// noteStandbys names the containers that may change their addresses, or those of one whose namespace they share.
func (p *NetworkPlan) noteStandbys() {
	for _, c := range p.containers {
		owner := c
		if i := slices.IndexFunc(p.containers, c.SharesNetworkOf); i >= 0 {
			owner = p.containers[i]
		}
		mayChange := c.HostConfig.Privileged || compare.HasNetAdmin(c.HostConfig.CapAdd)
		if mayChange && p.To.compared().ChecksSources(owner.Endpoint(p.name()).DriverOpts) {
			remedy := "the driver option " + compare.OptionAllowedAddresses + " where " + owner.Name + " connects to " + p.name()
			p.notes = append(p.notes, p.options.StandbyNote(c.Name, remedy))
		}
	}
}
