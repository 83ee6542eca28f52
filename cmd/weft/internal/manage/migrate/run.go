package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/safefile"
)

// Run carries the plan out, and returns the lines that report the result. If a step fails, it goes back.
// The error, or else the last line, names the other containers that ran before and do not run now.
func (p *Plan) Run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	defer progress.Begin(ctx, "checking the project's containers").End()
	if p.Recreates() && !runner.DryRun {
		if err := p.recordOthers(ctx); err != nil {
			return nil, err
		}
	}
	report, err = p.run(ctx, runner)
	return p.withOthersDown(ctx, report, err)
}

func (p *Plan) run(ctx context.Context, runner steps.Runner) (report []string, err error) {
	scope := p.config.scope(p.options, p.rules)
	scope.Dependents = p.watch.NewRecovery(runner)
	var probes []compare.Probe
	if p.resumed != nil {
		probes = p.resumedProbes()
	} else if p.Recreates() && !runner.DryRun {
		probes = scope.PassingProbes(ctx, p.containers, p.networksBefore(), p.networksAfter(p.added), p.moving)
	}
	verify := func(ctx context.Context) (err error) {
		p.result, err = scope.Verify(ctx, p.baseline, probes)
		return err
	}
	var list []steps.Step
	if p.options.Undo {
		list = p.stoppedPlugins.EnabledDuring(append(p.withEdits(p.undoSteps()), p.handOverOverride()...))
	} else {
		list = p.migrateSteps(verify)
	}
	if p.Recreates() {
		list = slices.Insert(list, 0, onFailure(p.restartDependents(runner)))
	}
	list = p.withJournal(probes, list)
	if len(list) == 0 && p.options.Undo && p.config.looksMigrated() {
		return nil, fmt.Errorf("nothing was changed: the project %s needs the edits above first", p.config.Name)
	}
	if len(list) == 0 {
		return append([]string{p.nothingToDo()}, p.stoppedNote()...), nil
	}
	if err := runner.Run(ctx, list...); err != nil {
		return nil, p.withRemedy(err)
	}
	if runner.DryRun {
		return []string{"Dry run: nothing was changed."}, nil
	}
	if !p.Recreates() {
		return p.conclusion(), nil
	}
	if p.options.Undo { // A failed probe must not keep anybody on weft.
		if err := verify(ctx); err != nil {
			return slices.Concat(p.result.Unannounced, p.stoppedPlugins.LeftRulesNote(p.options.Sudo)), fmt.Errorf("the project uses Docker's drivers again, but %w", err)
		}
	}
	return append(scope.Summary(probes, p.result), p.conclusion()...), nil
}

// withRemedy adds to an error what its rollback has left to the user.
func (p *Plan) withRemedy(err error) error {
	switch {
	case exists(p.journalPath()):
		return fmt.Errorf("%w; some services are down: correct the cause, and repeat this command", err)
	case exists(p.files.override) && !p.options.Undo:
		return fmt.Errorf("%w; %s stays; to remove it, type: %s", err, p.files.override, p.options.migrateCommand("--undo"))
	}
	return err
}

func (p *Plan) migrateSteps(verify func(context.Context) error) (list []steps.Step) {
	if p.options.InPlace {
		return p.inPlaceSteps(verify)
	}
	from := p.compose.withFiles(p.filesBefore())
	to := from
	if p.newText != "" || p.files.text != "" {
		to = p.compose.withFiles(p.files.withOverride())
	}
	if p.newText != "" {
		valid := steps.Check(to.configCommand("-q").step().Do)
		list = append(list, p.writeOverride(p.newText).UndoneBy(p.removeOverride()), valid)
	}
	if p.resumed != nil && p.resumed.NewOverride && p.files.text != "" && !edited(p.files.text) {
		list = append(list, onFailure(p.removeOverride()))
		if p.hasList {
			list = append(list, onFailure(p.removeList()))
		}
	}
	if p.addsList() {
		list = append(list, p.addList().UndoneBy(p.removeList()))
	}
	list = append(list, p.moveSteps(from, to)...)
	return append(list, p.verifySteps(verify)...)
}

func (p *Plan) verifySteps(verify func(context.Context) error) (list []steps.Step) {
	if p.Recreates() {
		list = append(list, steps.Step{Line: fmt.Sprintf("# check names and ports, for up to %v", p.options.Wait), Do: verify})
	}
	return list
}

func (p *Plan) undoSteps() (list []steps.Step) {
	if p.hasList && p.userOverride != nil {
		list = append(list, p.handOverList())
	} else if p.hasList {
		list = append(list, p.removeListUndoably())
	}
	to := p.compose.withFiles(p.files.base)
	if p.files.text == "" {
		return append(list, p.moveSteps(to, to)...)
	}
	list = append(list, p.moveSteps(p.compose.withFiles(p.files.withOverride()), to)...)
	return append(list, p.removeOverrideUndoably())
}

func (p *Plan) writeOverride(text string) steps.Step {
	do := func(context.Context) error { return createFile(p.files.override, text) }
	return steps.Step{Line: "# write " + p.files.override, Do: do}
}

func (p *Plan) removeOverride() steps.Step {
	do := func(context.Context) error { return safefile.Remove(p.files.override) }
	return steps.Step{Line: steps.Line("rm", p.files.override), Do: do}
}

func (p *Plan) removeOverrideUndoably() steps.Step {
	return p.removeOverride().UndoneBy(p.writeOverride(p.files.text))
}

func (p *Plan) addList() steps.Step {
	do := func(context.Context) error { return addList(p.files.dotEnv, p.files.list) }
	return steps.Step{Line: "# add COMPOSE_FILE=" + p.files.list + " to " + p.files.dotEnv, Do: do}
}

func (p *Plan) removeList() steps.Step {
	do := func(context.Context) error { return removeList(p.files.dotEnv) }
	return steps.Step{Line: "# remove weft's COMPOSE_FILE from " + p.files.dotEnv, Do: do}
}

// removeListUndoably removes weft's line from .env. A rollback puts it back as it was.
func (p *Plan) removeListUndoably() steps.Step {
	path := p.files.dotEnv
	text, _ := readFile(path) // The removal reports the error.
	restore := func(context.Context) error {
		if !exists(path) {
			return createFile(path, text)
		}
		return composefile.Replace(path, withoutList(text), text)
	}
	return p.removeList().UndoneBy(steps.Step{Line: "# restore " + path, Do: restore})
}

// moveSteps returns the steps that replace the networks. The stopped containers remain until Compose replaces them,
// because it takes the anonymous volumes from them.
func (p *Plan) moveSteps(from, to compose) []steps.Step {
	if len(p.moving) == 0 {
		return nil
	}
	if len(p.containers) == 0 {
		return []steps.Step{p.removeNetworks()}
	}
	list := []steps.Step{
		onFailure(guarded(p.checkBeforeRestart, p.restartSteps(from))...),
		onFailure(p.restoreForRules(!p.options.Undo)), // A stop already frees the dynamic addresses.
		p.stop(from),
		onFailure(p.unlessIntact(p.removeNetworks()), p.unlessIntact(p.recreate(from))),
		p.removeNetworks(),
		p.recreate(to),
		p.restoreForRules(p.options.Undo),
		steps.Check(p.options.Docker.Sync),
		steps.Check(p.checkVolumes),
		steps.Check(p.compareWithBaseline),
		onFailure(p.stop(to)),
	}
	return append(list, p.start(to)...)
}

// unlessIntact skips a step of the rollback if Docker has refused to remove the networks. The containers then keep
// their files and logs.
func (p *Plan) unlessIntact(s steps.Step) steps.Step {
	s.Skip = func(ctx context.Context) bool {
		if slices.ContainsFunc(p.running(), engine.Container.Detached) { // Compose cannot start such a container.
			return false
		}
		now, err := compare.ListNetworks(ctx, p.options.Docker)
		replaced := func(name string) bool { return now[name].ID == "" || now[name].ID != p.networks[name].ID }
		return err == nil && p.resumed == nil && !slices.ContainsFunc(p.moving, replaced)
	}
	return s
}

// guarded skips the steps if a check before them fails, because a rollback goes on after an error.
func guarded(check func(context.Context) error, list []steps.Step) []steps.Step {
	if len(list) == 0 {
		return nil
	}
	var err error
	guard := steps.Check(func(ctx context.Context) error {
		err = check(ctx)
		return err
	})
	for i, s := range list {
		list[i].Skip = func(ctx context.Context) bool { return err != nil || s.Skip != nil && s.Skip(ctx) }
	}
	return slices.Insert(list, 0, guard)
}

// onFailure registers the undoing of the next steps in advance, because they can fail halfway.
func onFailure(undo ...steps.Step) steps.Step {
	return steps.Check(func(context.Context) error { return nil }).UndoneBy(undo...)
}

func (p *Plan) stop(c compose) steps.Step { return p.withProfiles(c).with("stop").step() }

// removeNetworks removes those of the moving networks that exist when it runs.
func (p *Plan) removeNetworks() steps.Step {
	remove := func(names []string) steps.Step {
		return p.options.Docker.Step(append([]string{"network", "rm"}, names...)...)
	}
	do := func(ctx context.Context) error {
		present, err := compare.ListNetworks(context.WithoutCancel(ctx), p.options.Docker)
		names := slices.DeleteFunc(slices.Clone(p.moving), func(name string) bool { return present[name].Name == "" })
		if err != nil || len(names) == 0 {
			return err
		}
		return remove(names).Do(ctx)
	}
	return steps.Step{Line: remove(p.moving).Line, Do: do}
}

func (p *Plan) recreate(c compose) steps.Step {
	containers := slices.DeleteFunc(slices.Clone(p.containers), p.recreatedAtStart)
	up := p.withProfiles(c).with("up", "--no-start", "--force-recreate")
	step := p.limitedTo(up, containers).step()
	if !c.v1 || !p.config.hasJobs() {
		return step
	}
	// Compose 1 would wait forever for a job that it has created but not started.
	// Upstream: Compose 1.29.2: compose/service.py, is_completed_successfully.
	step.Line += " # one service at a time"
	step.Do = func(ctx context.Context) error {
		ordered, _, err := c.configCommand("--services").outputs(context.WithoutCancel(ctx))
		if err != nil {
			return err
		}
		for name := range strings.FieldsSeq(string(ordered)) {
			if replicas(containers)[name] == 0 {
				continue
			}
			if err := p.limitedTo(up, p.containersOf(name)).step().Do(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	return step
}

// recreatedAtStart reports whether a container can only be created while another one runs. Compose 1 otherwise ignores
// network_mode: service:NAME, and puts the container on the default bridge, outside its VPN.
//
// Upstream: Compose 1.29.2: compose/service.py, ServiceNetworkMode.
func (p *Plan) recreatedAtStart(c engine.Container) bool {
	return p.compose.v1 && len(p.config.Services[c.Service].providers()) > 0
}

// running returns the containers that ran before the change.
func (p *Plan) running() []engine.Container {
	return slices.DeleteFunc(slices.Clone(p.containers), func(c engine.Container) bool { return !c.State.Running })
}

// limitedTo limits a compose up to the services of some containers, with the images and replicas that they have now.
//
// Without --no-deps, Compose would start services that the user has stopped, and open their ports.
func (p *Plan) limitedTo(c compose, containers []engine.Container) compose {
	services, count := sortedKeys(replicas(containers)), replicas(p.containers)
	c = c.with("--no-deps", "--no-build")
	if !c.v1 && slices.ContainsFunc(services, func(name string) bool { return p.config.Services[name].PullPolicy != "" }) {
		c = c.with("--pull", "never")
	}
	for _, name := range services {
		s := p.config.Services[name]
		if count[name] > 1 || s.Scale != nil || s.Deploy.Replicas != nil {
			c = c.with("--scale", fmt.Sprintf("%s=%d", name, count[name]))
		}
	}
	return c.with(services...)
}

// replicas counts containers by service.
func replicas(containers []engine.Container) map[string]int {
	count := map[string]int{}
	for _, c := range containers {
		count[c.Service]++
	}
	return count
}
