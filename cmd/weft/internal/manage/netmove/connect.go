package netmove

import (
	"cmp"
	"context"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// connectAllSteps returns a step for each member that has an endpoint to replace. forward is false in a rollback.
func (p *Plan) connectAllSteps(n network, forward bool) (list []steps.Step) {
	for _, m := range p.move.Members {
		if m.Endpoint == nil {
			continue
		}
		for _, step := range p.connectSteps(n, m, forward) {
			list = append(list, p.unlessSettled(step, m))
		}
	}
	return list
}

// isSettled reports whether a member needs no connect, because another program has removed it, or has started it on the
// new network.
func (p *Plan) isSettled(m member) bool {
	return !p.move.hasMember(m.ID) || p.runs(m) && p.lastSeen[m.ID].AttachedTo(p.name())
}

// unlessSettled returns a step that is left out, and does not fail, once its member is settled.
func (p *Plan) unlessSettled(step steps.Step, m member) steps.Step {
	do, skip := step.Do, step.Skip
	step.Skip = func(ctx context.Context) bool { return p.isSettled(m) || skip != nil && skip(ctx) }
	step.Do = func(ctx context.Context) error {
		err := do(ctx)
		if err != nil && p.followMembers(ctx) == nil && p.isSettled(m) {
			return nil
		}
		return err
	}
	return step
}

// connectSteps returns the steps that replace a member's endpoint. They avoid a disconnect, because a container without
// an endpoint would start with loopback alone. But Docker (20.10 to 29) ignores a connect if the container has not
// started since the previous one, which may have had other addresses.
//
// Upstream: Docker 20.10.24, 29.6.0: daemon/container_operations.go, updateNetworkSettings.
func (p *Plan) connectSteps(n network, m member, forward bool) []steps.Step {
	client := p.options.Docker
	wanted := p.move.endpointOn(n, m)
	connect := client.ConnectStep(m.Name, wanted)
	shown := wanted
	shown.Aliases = slices.Compact(slices.Clone(wanted.Aliases)) // Compose repeats a name that container and service share.
	connect.Line = client.ConnectStep(m.Name, shown).Line
	firstConnect := !p.resumed && forward && hasStarted(*m.Endpoint)
	if firstConnect || sameFixedAddresses(p.move.endpointOn(p.move.From, m), p.move.endpointOn(p.move.To, m)) {
		return []steps.Step{connect}
	}
	disconnect := client.Step("network", "disconnect", n.Name, m.Name)
	disconnect.Skip = func(ctx context.Context) bool {
		var found []engine.Container
		_, err := client.Inspect(context.WithoutCancel(ctx), engine.Containers, []string{m.ID}, &found)
		if err != nil || len(found) == 0 || !found[0].AttachedTo(n.Name) {
			return true
		}
		present := found[0].Endpoint(n.Name)
		return hasStarted(present) || sameFixedAddresses(present, wanted)
	}
	return []steps.Step{disconnect, connect}
}

// hasStarted reports whether a container has ever run with an endpoint. Until then, it lacks the network's ID.
func hasStarted(e engine.Endpoint) bool { return e.Network != "" }

func sameFixedAddresses(a, b engine.Endpoint) bool {
	return a.IPAMConfig.IPv4() == b.IPAMConfig.IPv4() && a.IPAMConfig.IPv6() == b.IPAMConfig.IPv6()
}

// reconnect gives members their endpoints back, which Docker can drop when a start fails. The next start would succeed
// without the network. It returns the members that are connected now, and the first failure.
func (p *Plan) reconnect(ctx context.Context, n network, members []member) (connected []member, failure error) {
	for _, m := range members {
		if m.Endpoint != nil && !p.lastSeen[m.ID].AttachedTo(n.Name) {
			connect := p.options.Docker.ConnectStep(m.Name, p.move.endpointOn(n, m))
			if err := p.unlessSettled(connect, m).Do(ctx); err != nil {
				failure = cmp.Or(failure, err)
				continue
			}
		}
		connected = append(connected, m)
	}
	return connected, failure
}
