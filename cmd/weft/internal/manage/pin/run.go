package pin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/migrate"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Run carries the jobs out in turn, and returns the lines that report the result. If a job fails, it undoes that one.
func (p *Plan) Run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	for _, j := range p.jobs {
		if err := p.runJob(ctx, runner, j); err != nil {
			return nil, p.withRemedy(err)
		}
	}
	if len(p.leftOut) > 0 {
		return nil, fmt.Errorf("not all containers were included: %w", p.leftOut[0])
	}
	return []string{p.conclusion(runner.DryRun)}, nil
}

// runJob finishes a job that has begun, even after Ctrl-C. A rollback would take longer, and might change the address.
func (p *Plan) runJob(ctx context.Context, runner steps.Runner, j *job) error {
	if ctx.Err() != nil {
		return steps.Interrupted(ctx)
	}
	ctx = context.WithoutCancel(ctx)
	change, finish := p.steps(j)
	if err := runner.Run(ctx, change...); err != nil {
		return err
	}
	return runner.Run(ctx, finish...)
}

func (p *Plan) conclusion(dryRun bool) string {
	o := p.options
	switch {
	case len(p.jobs) > 0 && dryRun:
		return "Dry run: nothing was changed."
	case p.Resumed:
		return "The earlier command is finished."
	case p.unnecessary():
		return fmt.Sprintf("Nothing is needed: on Docker %s, containers keep their addresses by name.", o.Engine.Version)
	case p.unusedPins:
		return "The addresses without a container are still pinned."
	case len(p.jobs) == 0 && o.Undo:
		return "Nothing to undo: none of these addresses is pinned."
	case len(p.jobs) == 0:
		return "Nothing to do: no address is left to pin."
	case o.Undo:
		return "The addresses are no longer pinned."
	}
	return "The addresses are pinned. To go back: " + o.Sudo + steps.Line("weft", o.args(true)...)
}

// steps returns the steps of a job. An address is pinned before its container stops, so that the lease stays. It is
// unpinned before the container starts, which can then get it again. A failure in finish does not undo change.
func (p *Plan) steps(j *job) (change, finish []steps.Step) {
	pin, unpin := p.send(j, "pin"), p.send(j, "unpin")
	hooks := migrate.PinHooks{BeforeStop: []steps.Step{pin}, BeforeRestore: []steps.Step{unpin}}
	if j.Undo {
		hooks = migrate.PinHooks{BeforeStart: []steps.Step{unpin}, BeforeRestore: []steps.Step{pin}}
	}
	switch {
	case j.compose != nil:
		write, remove := p.journalSteps(j, j.compose.Unfinished)
		return slices.Concat(write, j.compose.Steps(hooks)), remove
	case j.Container != nil:
		write, remove := p.journalSteps(j, func(ctx context.Context) bool { return p.unfinished(ctx, j) })
		return slices.Concat(write, p.containerSteps(j, hooks)), slices.Concat(p.start(j, j.Sidecars...), remove)
	}
	return slices.Concat(hooks.BeforeStop, hooks.BeforeStart), nil
}

// unfinished reports whether a rollback has left the container of a job detached, or it or a sidecar down.
func (p *Plan) unfinished(ctx context.Context, j *job) bool {
	if slices.ContainsFunc(j.Addresses, func(a address) bool { return !p.attached(ctx, j, a.Network) }) {
		return true
	}
	if !j.Container.State.Running {
		return false
	}
	now, missing, err := p.inspect(ctx, append([]string{j.Container.ID}, j.Sidecars...)...)
	return err != nil || len(missing) > 0 || slices.ContainsFunc(now, func(c engine.Container) bool { return !c.State.Running })
}

// start starts containers, if that of the job ran before.
func (p *Plan) start(j *job, names ...string) []steps.Step {
	if !j.Container.State.Running || len(names) == 0 {
		return nil
	}
	return []steps.Step{p.options.Docker.Step(append([]string{"start"}, names...)...)}
}

// send returns a step that sends the plugin an order for each address of a job.
func (p *Plan) send(j *job, operation string) steps.Step {
	do := func(ctx context.Context) error {
		for _, a := range j.Addresses {
			a.Order.Do = operation
			if err := p.options.Send(ctx, a.Order); err != nil {
				return err
			}
		}
		return nil
	}
	return steps.Step{Do: do}
}

// containerSteps connects a container again while it is stopped. A running one would get other interface names.
func (p *Plan) containerSteps(j *job, hooks migrate.PinHooks) []steps.Step {
	client, c := p.options.Docker, j.Container
	stop := []steps.Step{client.Step(slices.Concat([]string{"stop"}, j.Sidecars, []string{c.Name})...)}
	start := p.start(j, c.Name)
	before, after := j.endpoints()
	restore := slices.Concat(stop, p.reconnect(j, before), hooks.BeforeRestore, start, p.start(j, j.Sidecars...))
	return slices.Concat(hooks.Begin(restore, p.Resumed), stop, p.reconnect(j, after), hooks.BeforeStart, start)
}

// endpoints returns the endpoints that a job changes, by network.
func (j *job) endpoints() (before, after map[string]engine.Endpoint) {
	before = map[string]engine.Endpoint{}
	for _, a := range j.Addresses {
		before[a.Network] = j.Container.Endpoint(a.Network)
	}
	after = maps.Clone(before)
	for _, a := range j.Addresses {
		e, fixed := after[a.Network], a.Order.Address.String()
		if j.Undo {
			fixed = ""
		}
		if a.Order.Address.Is4() {
			e.IPAMConfig.IPv4Address = fixed
		} else {
			e.IPAMConfig.IPv6Address = fixed
		}
		after[a.Network] = e
	}
	return before, after
}

// reconnect replaces endpoints of a stopped container. Docker ignores the settings for a network that it still has.
//
// Upstream: Docker 20.10.24, 29.6.0: daemon/container_operations.go, updateNetworkSettings.
func (p *Plan) reconnect(j *job, endpoints map[string]engine.Endpoint) (list []steps.Step) {
	client, name := p.options.Docker, j.Container.Name
	for _, network := range slices.Sorted(maps.Keys(endpoints)) {
		disconnect := client.Step("network", "disconnect", network, name)
		disconnect.Skip = func(ctx context.Context) bool { return !p.attached(ctx, j, network) }
		list = append(list, disconnect, client.ConnectStep(name, endpoints[network]))
	}
	return list
}

// attached reports whether the container of a job is known to have a network.
func (p *Plan) attached(ctx context.Context, j *job, network string) bool {
	now, _, _ := p.inspect(ctx, j.Container.ID) // After an error, the list is empty.
	return slices.ContainsFunc(now, func(c engine.Container) bool { return c.AttachedTo(network) })
}
