package project

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	composetext "github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Empty reports whether the plan changes neither a file nor a network.
func (p *Plan) Empty() bool {
	return !p.resumed && p.earlier == nil && len(p.edits) == 0 && len(p.moving) == 0
}

// Restarts reports whether the plan concerns a container.
func (p *Plan) Restarts() bool { return p.mover.HasContainers() }

// planMove hands the edits, the networks and the containers' new endpoints to the mover.
func (p *Plan) planMove(ctx context.Context) error {
	if p.Empty() {
		return nil
	}
	text, err := p.plannedConfig(ctx)
	if err != nil {
		return err
	}
	after, err := parseConfig(text)
	if err != nil {
		return err
	}
	r, err := p.request(ctx, after)
	if err != nil {
		return err
	}
	err = p.mover.Adopt(ctx, r)
	if refusal, ok := errors.AsType[move.ReconnectError](err); ok && p.needsOnlyEdits(refusal) {
		return p.planOnlyEdits(ctx, r, err)
	}
	if err != nil {
		return err
	}
	p.noteNextUp(ctx, after)
	p.noteHooks(func(string) bool { return p.Restarts() })
	return p.noteMissingChains(ctx)
}

// request describes the move to the project as it is after the edits.
func (p *Plan) request(ctx context.Context, after config) (r move.Request, err error) {
	dir, err := os.Getwd()
	if err != nil {
		return r, err
	}
	p.planLostSidecars()
	r.Task = move.Task{
		Subject: "project " + p.config.Name, Dir: dir, Args: p.options.migrateArgs(), Undo: p.options.Undo,
		Edits: p.edits, Conclusion: p.conclusion(),
		Compose: move.Compose{Standalone: p.compose.standalone(), Project: p.config.Name, Networks: map[string]any{}},
	}
	r.Baseline = p.baseline
	for _, key := range p.movingKeys() {
		r.Compose.Networks[key] = after.definitions.Networks[key]
		n, err := p.replacement(ctx, key)
		if err != nil {
			return r, err
		}
		r.Networks = append(r.Networks, n)
	}
	if r.Containers, err = p.movedContainers(after); err != nil {
		return r, err
	}
	p.earlier.addTo(&r, p.options.Docker)
	return r, p.checkBoundVolumes(r.Containers)
}

// movingKeys returns the keys of the networks that are replaced.
func (p *Plan) movingKeys() []string {
	return slices.DeleteFunc(sortedKeys(p.config.Networks), func(key string) bool { return !slices.Contains(p.moving, p.config.networkName(key)) })
}

// replacement returns a network as it is, and as it is expected to be.
func (p *Plan) replacement(ctx context.Context, key string) (r move.Replacement, err error) {
	name := p.config.networkName(key)
	before := p.networksBefore()[name]
	r.To = creatable(p.predictNetwork(key, p.added[key]))
	_, isAmended := p.added[key]
	r.Amends = isAmended && p.options.Undo
	var present []docker.Network
	if _, err := p.options.Docker.Inspect(ctx, engine.Networks, []string{name}, &present); err != nil {
		return r, err
	}
	if len(present) > 0 && present[0].ID == before.ID {
		r.From = present[0]
		return r, nil
	}
	r.From = creatable(before)
	p.addWrittenRanges(&r.From, key)
	if len(before.Labels) == 0 { // Compose refuses a network without them.
		r.From.Labels = map[string]string{labelPrefix + "project": p.config.Name, labelPrefix + "network": key}
	}
	return r, nil
}

// creatable returns the definition, as far as it is known, of a network that does not exist.
func creatable(n compare.Network) docker.Network {
	d := docker.Network{ID: n.ID, Name: n.Name, Driver: n.Driver, Labels: n.Labels}
	d.Internal, d.EnableIPv6, d.Options = n.Internal, n.EnableIPv6, n.Options
	if !n.BuiltIn() {
		d.IPAM.Driver = n.Driver
	}
	for _, pool := range n.IPAM.Config {
		d.IPAM.Config = append(d.IPAM.Config, engine.Subnet{Subnet: pool.Subnet, Gateway: pool.Gateway})
	}
	return d
}

// needsOnlyEdits reports whether a refusal must not be the end: the project wants to leave weft, or a killed command
// of 1.4.0 has stopped it. Compose can recreate only the project's own containers.
func (p *Plan) needsOnlyEdits(refusal move.ReconnectError) bool {
	isOwn := slices.ContainsFunc(p.containers, func(c engine.Container) bool { return c.Name == refusal.Container })
	return isOwn && (p.options.Undo || p.earlier != nil)
}

// planOnlyEdits changes the files of a project whose containers Docker cannot reconnect. The user recreates them.
func (p *Plan) planOnlyEdits(ctx context.Context, r move.Request, cause error) error {
	reason, _, _ := strings.Cut(cause.Error(), ";")
	p.moving = nil
	p.notef("weft only edits the files, because %s.", reason)
	finish := p.composeCommandAfter("down") + " && " + p.upCommand()
	r.Conclusion = []string{"The networks have not moved yet. To finish, " + composetext.SaveNamedVolumes + ", then type: " + finish}
	return p.mover.Adopt(ctx, move.Request{Task: r.Task, CleanUp: r.CleanUp})
}

// noteMissingChains warns if Docker could not create the bridges of a rollback.
func (p *Plan) noteMissingChains(ctx context.Context) error {
	if p.options.Undo || !slices.ContainsFunc(p.moving, p.returnsToBridge) {
		return nil
	}
	info, err := p.options.Docker.Info(ctx)
	if err == nil && p.scope().LacksDockersChains(info) {
		p.notef("Warning: %s. If the move fails, or if you apply a change of ports with up, the containers stay down until you restart Docker. "+
			"So to change a port first, restart Docker, apply the change, and run your script again.", compare.ChainsAreMissing)
	}
	return err
}

// Run carries the plan out, and returns the lines that report the result. If a step fails, it goes back.
// The error, or else the last line, names the containers that ran before and do not run now.
func (p *Plan) Run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	switch {
	case p.Empty() && p.options.Undo && p.config.looksMigrated():
		return nil, fmt.Errorf("nothing was changed: the project %s needs the edits above first", p.config.Name)
	case p.Empty():
		return slices.Concat([]string{p.nothingToDo()}, p.stoppedNote(), p.missingLabelsNote()), nil
	}
	report, err = p.mover.Run(ctx, runner)
	if err != nil && p.earlier != nil && !p.options.Undo {
		undo := steps.Line("weft", append(p.options.migrateArgs(), "--undo")...)
		return report, fmt.Errorf("%w; the project's files still name weft, so before the next up, type: %s%s", err, p.options.Sudo, undo)
	}
	if err != nil {
		return report, err
	}
	if len(p.recreated) > 0 {
		report = slices.DeleteFunc(report, func(line string) bool { return line == p.recreateNote() })
		if err := runner.Run(context.WithoutCancel(ctx), p.recreateStep()); err != nil {
			return report, fmt.Errorf("the project has moved, but a service was not recreated: %w; correct the cause, and type: %s", err, p.recreateCommand())
		}
	}
	if runner.DryRun {
		return []string{"Dry run: nothing was changed."}, nil
	}
	return report, nil
}
