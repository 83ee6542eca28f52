package migrate

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// These are conditions of depends_on.
const (
	whenStarted   = "service_started"
	whenHealthy   = "service_healthy"
	whenCompleted = "service_completed_successfully"
)

// start has Compose start the services that ran, and the jobs that they wait for.
func (p *Plan) start(c compose) []steps.Step {
	running := p.running()
	if len(running) == 0 {
		return nil
	}
	return append([]steps.Step{p.up(c, slices.Concat(running, p.initJobs()))}, p.stopIdleReplicas()...)
}

// restartSteps returns the steps that start the project in a rollback. A job that fails when it runs again must not
// keep the project down, so a second attempt leaves the jobs out.
func (p *Plan) restartSteps(c compose) []steps.Step {
	list := p.start(c)
	if len(p.initJobs()) == 0 {
		return list
	}
	var started bool
	withJobs := list[0].Do
	list[0].Do = func(ctx context.Context) error {
		started = withJobs(ctx) == nil
		return nil
	}
	withoutJobs := p.up(c, p.running())
	withoutJobs.Skip = func(context.Context) bool { return started }
	return slices.Insert(list, 1, withoutJobs)
}

// initJobs returns the containers of the finished jobs that running services wait for, directly or through other jobs.
func (p *Plan) initJobs() (jobs []engine.Container) {
	waiting := sortedKeys(replicas(p.running()))
	for i := 0; i < len(waiting); i++ {
		for name, d := range p.config.Services[waiting[i]].DependsOn {
			containers := p.containersOf(name)
			failed := slices.ContainsFunc(containers, func(c engine.Container) bool { return !p.hadCompleted(c) })
			onRequest := d.optional() && len(p.config.Services[name].Profiles) > 0 // A plain up does not run it.
			if d.Condition == whenCompleted && !failed && !onRequest && !p.needsStoppedService(name) && !slices.Contains(waiting, name) {
				waiting = append(waiting, name)
				jobs = append(jobs, containers...)
			}
		}
	}
	return jobs
}

// hadCompleted reports whether a container had exited with success before the change. One that was recreated but never
// started has the exit code 0 too.
func (p *Plan) hadCompleted(c engine.Container) bool {
	if p.resumed != nil && !slices.Contains(p.resumed.Completed, replicaOf(c)) {
		return false
	}
	return c.State.ExitCode == 0 && (p.resumed != nil || c.State.Status == "exited")
}

// needsStoppedService reports whether a job needs a service to be healthy that stays stopped.
func (p *Plan) needsStoppedService(job string) bool {
	running := replicas(p.running())
	for name, d := range p.config.Services[job].DependsOn {
		if d.Condition == whenHealthy && !d.optional() && running[name] == 0 {
			return true
		}
	}
	return false
}

// noteInitJobs names the jobs that run again.
func (p *Plan) noteInitJobs() {
	if jobs := sortedKeys(replicas(p.initJobs())); len(jobs) > 0 {
		p.notef("As with every up -d, the jobs that services wait for run again: %s.", strings.Join(jobs, ", "))
	}
}

func (p *Plan) containersOf(service string) []engine.Container {
	return slices.DeleteFunc(slices.Clone(p.containers), func(c engine.Container) bool { return c.Service != service })
}

// up has Compose start the services of some containers, and no others. If their order needs it, Compose gets one more
// file while it does so.
func (p *Plan) up(c compose, containers []engine.Container) steps.Step {
	recreate := "--no-recreate"
	if slices.ContainsFunc(containers, p.recreatedAtStart) {
		recreate = "--force-recreate"
	}
	c = p.withProfiles(c)
	order := p.orderOverride(replicas(containers))
	if len(order) == 0 {
		return p.limitedTo(c.with("up", "-d", recreate), containers).step()
	}
	up := p.limitedTo(c.with("-f", p.orderPath(), "up", "-d", recreate), containers).step()
	do := func(ctx context.Context) error {
		text, err := yaml.Marshal(map[string]any{"services": order})
		if err != nil {
			return err
		}
		_ = os.Remove(p.orderPath()) // A killed run may have left it.
		if err := createFile(p.orderPath(), string(text)); err != nil {
			return err
		}
		defer func() { _ = os.Remove(p.orderPath()) }()
		return up.Do(ctx)
	}
	return steps.Step{Line: up.Line, Do: do}
}

func (p *Plan) orderPath() string {
	return strings.TrimSuffix(p.journalPath(), ".json") + ".order.yaml"
}

// orderOverride returns the services of a Compose file with the dependencies that differ from the project's own.
func (p *Plan) orderOverride(starting map[string]int) map[string]any {
	services := map[string]any{}
	for name := range starting {
		own := p.config.Services[name].DependsOn
		changed := p.dependenciesAmong(starting, name)
		maps.DeleteFunc(changed, func(other string, d dependency) bool { return d.Condition == own[other].Condition })
		if len(changed) > 0 {
			services[name] = map[string]any{"depends_on": changed}
		}
	}
	return services
}

// dependenciesAmong returns the starting services that a service waits for. It inherits the dependencies of those that
// stay stopped, which Compose would forget. It does not wait for a health check that failed before the change.
//
// Upstream: Compose 2.40.3: cmd/compose/up.go, upOptions.apply.
func (p *Plan) dependenciesAmong(starting map[string]int, service string) map[string]dependency {
	found := map[string]dependency{}
	through := []string{service}
	for i := 0; i < len(through); i++ {
		dependsOn := p.config.Services[through[i]].DependsOn
		for _, name := range sortedKeys(dependsOn) {
			d := dependsOn[name]
			if d.Condition == whenHealthy && slices.ContainsFunc(p.containersOf(name), p.wasUnhealthy) {
				d.Condition = whenStarted
			}
			known, isKnown := found[name]
			switch {
			case starting[name] > 0 && (!isKnown || known.Condition == whenStarted):
				found[name] = d
			case starting[name] == 0 && !slices.Contains(through, name):
				through = append(through, name)
			}
		}
	}
	return found
}

// wasUnhealthy reports whether a container failed its health check before the change.
func (p *Plan) wasUnhealthy(c engine.Container) bool {
	if p.resumed != nil {
		return slices.Contains(p.resumed.Unhealthy, replicaOf(c))
	}
	return c.State.Running && c.State.Health.Status == "unhealthy"
}

// stopIdleReplicas stops the replicas that did not run before, because Compose starts all those of a service.
//
// Upstream: Compose 2.40.3: pkg/compose/convergence.go, startService.
func (p *Plan) stopIdleReplicas() (list []steps.Step) {
	started := replicas(p.running())
	for _, c := range p.containers {
		if !c.State.Running && started[c.Service] > 0 {
			list = append(list, p.stopSuccessor(c))
		}
	}
	return list
}

// stopSuccessor stops the container that has replaced c. Its name differs if Compose was killed before it renamed c.
func (p *Plan) stopSuccessor(c engine.Container) steps.Step {
	stop := func(c engine.Container) steps.Step { return p.options.Docker.Step("stop", c.Name) }
	do := func(ctx context.Context) error {
		all, err := p.options.Docker.ListAndInspect(context.WithoutCancel(ctx), p.config.filter(), p.config.owns)
		if err != nil {
			return err
		}
		return stop(p.byReplica(all)[replicaOf(c)]).Do(ctx)
	}
	return steps.Step{Line: stop(c).Line, Do: do}
}
