package move

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// endpointOn returns the endpoint that a member gets on a network.
func (j journal) endpointOn(t target, m member) engine.Endpoint {
	e := m.Endpoints[t.Name]
	if wanted, planned := m.Wanted[t.Name]; planned && t.forward {
		e = wanted
	}
	e.NetworkName = t.Name
	from := j.replacementOf(t.Name).From
	request := func(present netip.Addr, fixed string) string {
		chosen := hostrules.ParsePrefix(fixed).Addr()
		switch {
		case t.hasFixed(m, present):
			return present.String()
		case from.hasFixed(m, chosen) && !t.hasFixed(m, chosen):
			return ""
		}
		return fixed
	}
	e.IPAMConfig.IPv4Address = request(e.IPv4, e.IPAMConfig.IPv4Address)
	e.IPAMConfig.IPv6Address = request(e.IPv6, e.IPAMConfig.IPv6Address)
	if j.Task != nil { // Compose creates its networks without weft's label.
		for _, kept := range j.Baseline.Networks[t.Name].Kept[m.Name] {
			e.IPAMConfig.Set(kept)
		}
	}
	if from.EnableIPv6 && !t.EnableIPv6 {
		e.IPAMConfig.IPv6Address = ""
	}
	return e
}

// connectAllSteps returns the steps that replace the members' endpoints.
func (p *Plan) connectAllSteps(targets []target) (list []steps.Step) {
	for _, m := range p.move.Members {
		for _, t := range m.targetsAmong(targets) {
			for _, step := range p.connectSteps(t, m) {
				list = append(list, p.unlessSettled(step, t, m))
			}
		}
	}
	return list
}

// targetsAmong returns the networks on which the member has an endpoint.
func (m member) targetsAmong(targets []target) []target {
	return slices.DeleteFunc(slices.Clone(targets), func(t target) bool { return !slices.Contains(m.networks(), t.Name) })
}

// isSettled reports whether a member needs no connect, because another program has removed it, or it runs on the network.
func (p *Plan) isSettled(t target, m member) bool {
	return !p.move.hasMember(m.ID) || p.runs(m) && p.lastSeen[m.ID].AttachedTo(t.Name)
}

// unlessSettled returns a step that is left out, and does not fail, once its member is settled.
func (p *Plan) unlessSettled(step steps.Step, t target, m member) steps.Step {
	do, skip := step.Do, step.Skip
	step.Skip = func(ctx context.Context) bool { return p.isSettled(t, m) || skip != nil && skip(ctx) }
	step.Do = func(ctx context.Context) error {
		err := do(ctx)
		if err != nil && p.followMembers(ctx) == nil && p.isSettled(t, m) {
			return nil
		}
		return err
	}
	return step
}

// connectSteps returns the steps that replace a member's endpoint. They avoid a disconnect, because a container without
// an endpoint would start with loopback alone. But Docker (20.10 to 29) ignores a connect if the network has stayed, or
// if the container has not started since the previous connect, which may have had other settings.
//
// Upstream: Docker 20.10.24, 29.6.0: daemon/container_operations.go, updateNetworkSettings.
func (p *Plan) connectSteps(t target, m member) []steps.Step {
	client := p.options.Docker
	wanted := p.move.endpointOn(t, m)
	connect := client.ConnectStep(m.Name, wanted)
	shown := wanted
	shown.Aliases = slices.Compact(slices.Clone(wanted.Aliases)) // Compose repeats a name that container and service share.
	connect.Line = client.ConnectStep(m.Name, shown).Line
	if p.move.Task != nil && !t.stays { // A whole project is down, and Docker's command takes ten times as long as its API.
		connect.Do = func(ctx context.Context) error { return p.connectByAPI(ctx, m, wanted) }
	}
	present := p.lastSeen[m.ID].Endpoint(t.Name)
	attached := present.NetworkName != ""
	switch {
	case attached && t.stays && hasSettings(present, wanted):
		return nil
	case !attached, !t.stays && hasStarted(present), hasSettings(present, wanted):
		return []steps.Step{connect}
	}
	return []steps.Step{client.Step("network", "disconnect", t.Name, m.Name), connect}
}

func (p *Plan) connectByAPI(ctx context.Context, m member, e engine.Endpoint) error {
	if err := p.options.Docker.Connect(context.WithoutCancel(ctx), m.Name, e); err != nil {
		return fmt.Errorf("connect %s to %s: %w", m.Name, e.NetworkName, err)
	}
	return nil
}

// hasStarted reports whether a container has ever run with an endpoint. Until then, it lacks the network's ID.
func hasStarted(e engine.Endpoint) bool { return e.Network != "" }

// hasSettings reports whether an endpoint has those settings of another one that a move can change.
func hasSettings(e, wanted engine.Endpoint) bool {
	sameAddresses := e.IPAMConfig.IPv4() == wanted.IPAMConfig.IPv4() && e.IPAMConfig.IPv6() == wanted.IPAMConfig.IPv6()
	isMissing := func(alias string) bool { return !slices.Contains(e.Aliases, alias) }
	return sameAddresses && maps.Equal(e.DriverOpts, wanted.DriverOpts) && !slices.ContainsFunc(wanted.Aliases, isMissing)
}

// reconnect gives members their endpoints back, which Docker can drop when a start fails. The next start would succeed
// without the network. It returns the members that are connected now, and the first failure.
func (p *Plan) reconnect(ctx context.Context, targets []target, members []member) (connected []member, failure error) {
	for _, m := range members {
		var err error
		for _, t := range m.targetsAmong(targets) {
			if !p.lastSeen[m.ID].AttachedTo(t.Name) {
				connect := p.options.Docker.ConnectStep(m.Name, p.move.endpointOn(t, m))
				err = cmp.Or(err, p.unlessSettled(connect, t, m).Do(ctx))
			}
		}
		if err == nil {
			connected = append(connected, m)
		}
		failure = cmp.Or(failure, err)
	}
	return connected, failure
}
