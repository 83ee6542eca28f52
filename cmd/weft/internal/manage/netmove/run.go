package netmove

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Run moves the network, and goes back if that fails. It returns the lines of its report, also with an error.
func (p *Plan) Run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	if err := runner.Run(ctx, steps.Check(p.writeJournal)); err != nil {
		return nil, err
	}
	if runner.DryRun {
		return nil, runner.Run(ctx, p.stopped.EnabledDuring(p.replaceSteps(p.destination(), !p.reverses()))...)
	}
	var moveErr error
	move := steps.Step{Do: func(context.Context) error {
		report, moveErr = p.moveOrRollBack(ctx, runner)
		return nil // A plugin that was disabled is disabled again in any case.
	}}
	lasting := context.WithoutCancel(ctx)
	err = runner.Run(lasting, p.stopped.EnabledDuring([]steps.Step{move})...)
	report = slices.Concat(report, p.warnings, p.withheldPorts(lasting), p.changedLANAddresses(lasting), p.stopped.LeftRulesNote(p.options.Sudo))
	report = append(report, p.options.LostRoutes(lasting, p.move.Baseline)...)
	if err := cmp.Or(moveErr, err); err != nil {
		return report, err
	}
	return append(report, p.conclusion()...), nil
}

func (p *Plan) moveOrRollBack(ctx context.Context, runner steps.Runner) ([]string, error) {
	if p.reverses() {
		return nil, p.rollBack(ctx, runner)
	}
	if err := runner.Run(ctx, p.replaceSteps(p.move.To, true)...); err != nil {
		return nil, p.rollBackAfter(ctx, runner, err)
	}
	result, checkErr := p.options.Verify(ctx, p.move.Baseline, p.move.Probes)
	if checkErr != nil && !p.options.Undo { // A failed check must not keep anybody on weft.
		return nil, p.rollBackAfter(ctx, runner, checkErr)
	}
	if err := p.options.Docker.RemoveJournal(p.journalPath()).Do(ctx); err != nil {
		return nil, err
	}
	if checkErr != nil {
		return result.Unannounced, fmt.Errorf("the network %s uses %s again, but %w", p.name(), p.move.To.driverText(), checkErr)
	}
	return p.options.Summary(p.move.Probes, result), nil
}

// replaceSteps returns the steps that lead from any state of a move to the network n, with its containers started.
// forward is false in a rollback.
func (p *Plan) replaceSteps(n network, forward bool) (list []steps.Step) {
	client := p.options.Docker
	if names := p.move.running(); len(names) > 0 {
		list = append(list, client.Step(append([]string{"stop"}, names...)...))
	}
	list = append(list, p.recreateSteps(n, forward)...)
	for _, m := range p.move.Members {
		if m.Endpoint != nil {
			list = append(list, p.connectSteps(n, m, forward)...)
		}
	}
	if forward {
		list = append(list, steps.Check(p.checkClosed))
	}
	return append(list, p.startSteps()...)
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

func (p *Plan) checkClosed(ctx context.Context) error {
	_, err := p.options.Compare(ctx, p.move.Baseline)
	return err
}

func (p *Plan) removeStep() steps.Step {
	remove := p.options.Docker.Step("network", "rm", "--", p.name())
	remove.Skip = func(ctx context.Context) bool {
		id, err := p.presentID(context.WithoutCancel(ctx))
		return err == nil && id == ""
	}
	return remove
}

// presentID returns the ID of the network that has the name now, or "". Docker before 25 can have several.
//
// Upstream: Docker 20.10.24: daemon/network.go, createNetwork.
func (p *Plan) presentID(ctx context.Context) (string, error) {
	var list []network
	if err := p.options.Docker.InspectAll(ctx, engine.Networks, &list); err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(n network) bool { return n.Name != p.name() })
	switch len(list) {
	case 0:
		return "", nil
	case 1:
		return list[0].ID, nil
	}
	return "", fmt.Errorf("several networks have the name %s; remove the unused ones by their IDs", p.name())
}

func (p *Plan) startSteps() []steps.Step {
	names := p.move.running()
	if len(names) == 0 {
		return nil
	}
	start := func(ctx context.Context) error { return p.start(context.WithoutCancel(ctx), names) }
	return append([]steps.Step{{Line: steps.Line("docker start", names...), Do: start}}, p.publishSteps()...)
}

// start starts as many of the containers as it can, in order. It repeats the failed starts as long as others succeed,
// since a container may need a later one, as with --link.
func (p *Plan) start(ctx context.Context, names []string) error {
	out, stderr, err := p.options.Docker.CLI.Outputs(ctx, append([]string{"start"}, names...)...)
	if err == nil {
		return nil
	}
	started := strings.Fields(string(out))
	failed := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(started, name) })
	if len(failed) > 0 && len(failed) < len(names) {
		return p.start(ctx, failed)
	}
	reason, _, _ := strings.Cut(stderr, "\n")
	return fmt.Errorf("%w: %s", err, strings.TrimPrefix(reason, "Error response from daemon: "))
}
