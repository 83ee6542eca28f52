package pin

import (
	"context"
	"fmt"
	"maps"

	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
	"github.com/weftnet/weft/ipam"
)

// Run carries the jobs out in turn, and returns the lines that report the result. If a job fails, it undoes that one.
// A job that has begun goes on after Ctrl-C. A rollback would take longer, and might change the address.
func (p *Plan) Run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	lasting := context.WithoutCancel(ctx)
	if p.moverResumes {
		if report, err = p.mover.Run(lasting, runner); err != nil {
			return report, err
		}
	}
	for _, j := range p.jobs {
		if ctx.Err() != nil {
			return report, steps.Interrupted(ctx)
		}
		lines, err := p.runJob(lasting, runner, j)
		report = append(report, lines...)
		if err != nil {
			return report, err
		}
	}
	if len(p.leftOut) > 0 {
		return report, fmt.Errorf("not all containers were included: %w", p.leftOut[0])
	}
	return append(report, p.conclusion(runner.DryRun)), nil
}

func (p *Plan) runJob(ctx context.Context, runner steps.Runner, j *job) (report []string, err error) {
	if !j.restarts() {
		return nil, runner.Run(ctx, p.sendStep(j))
	}
	if err := p.mover.Adopt(ctx, p.request(j)); err != nil {
		return nil, err
	}
	return p.mover.Run(ctx, runner)
}

// sendStep returns the step of a job for an address that the user has chosen.
func (p *Plan) sendStep(j *job) steps.Step {
	order := j.Addresses[0].Order
	order.Do = "pin"
	if j.Undo {
		order.Do = "unpin"
	}
	return steps.Step{Do: func(ctx context.Context) error { return p.options.Host.Send(ctx, order) }}
}

// request returns a job as the mover takes it.
func (p *Plan) request(j *job) (r move.Request) {
	if j.compose != nil {
		r = j.compose.Request()
	} else {
		r.Subject = "container " + j.Container.Name
		r.Containers = append([]move.Container{{Container: *j.Container}}, p.stoppedSidecars(j)...)
	}
	r.Args = p.options.args(p.options.Undo)
	r.Pins = &move.Pins{Unpin: j.Undo, Orders: map[string][]ipam.Order{}}
	for i := range r.Containers {
		c := &r.Containers[i]
		for _, a := range j.Addresses {
			if c.Name == a.Order.Name || j.compose != nil && c.Service == a.Service {
				r.Pins.Orders[c.ID] = append(r.Pins.Orders[c.ID], a.Order)
				j.changeEndpoint(c, a)
			}
		}
	}
	if p.Resumed {
		r.Begun = true
		r.CleanUp = append(r.CleanUp, steps.Step{Do: func(context.Context) error { return safefile.Remove(p.earlierJournalPath()) }})
	}
	return r
}

// changeEndpoint makes an address of a container a fixed one, or a dynamic one again.
func (j *job) changeEndpoint(c *move.Container, a address) {
	e, isChanged := c.Wanted[a.Network]
	if !isChanged {
		e = c.Endpoint(a.Network)
	}
	switch {
	case !j.Undo:
		e.IPAMConfig.Set(a.Order.Address)
	case a.Order.Address.Is4():
		e.IPAMConfig.IPv4Address = ""
	default:
		e.IPAMConfig.IPv6Address = ""
	}
	c.Wanted = maps.Collect(maps.All(c.Wanted))
	c.Wanted[a.Network] = e
}

func (p *Plan) conclusion(dryRun bool) string {
	o := p.options
	switch {
	case (len(p.jobs) > 0 || p.Resumed) && dryRun:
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
	return "The addresses are pinned. To go back: " + o.Host.Sudo + steps.Line("weft", o.args(true)...)
}
