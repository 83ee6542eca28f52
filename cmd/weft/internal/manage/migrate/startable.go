package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// This file refuses a project that could be stopped, but not started again. A rollback would fail in the same way.

// checkStartable checks what Docker and Compose look up when they create and start the containers. After a kill, the
// project may be down already. Then only the variables count, since the user can add them to the same command.
func (p *Plan) checkStartable(ctx context.Context) error {
	if !p.Recreates() {
		return nil
	}
	starting := slices.Concat(p.running(), p.initJobs())
	for _, c := range starting {
		if err := p.checkCopiedFiles(c); err != nil {
			return err
		}
	}
	if p.resumed != nil {
		return nil
	}
	for _, c := range p.containers {
		starts := slices.ContainsFunc(starting, func(other engine.Container) bool { return other.ID == c.ID })
		otherwise := fmt.Sprintf("take it out of the service %s, and first type: %s", c.Service, p.applyCommand(c))
		if err := p.needsOf(c, starts).Check(c.Name, slices.Concat(starting, p.containers, p.others), otherwise); err != nil {
			return err
		}
		if err := cmp.Or(p.checkProviders(c), p.checkFurtherImages(ctx, c.Service)); err != nil {
			return err
		}
	}
	return p.rehearseRecreation(ctx)
}

// needsOf returns what a container's successor needs in order to be created, and to start if it does.
func (p *Plan) needsOf(c engine.Container, starts bool) (needs docker.StartNeeds) {
	s := p.config.Services[c.Service]
	for _, f := range p.config.filesOf(s) {
		needs.Paths = append(needs.Paths, unescaped(f.File))
	}
	for _, v := range s.Volumes {
		if v.needsSource() {
			needs.Paths = append(needs.Paths, unescaped(v.Source))
		}
	}
	if !starts {
		return needs
	}
	needs.Paths = append(needs.Paths, docker.StartNeedsOf(c).Paths...)
	for _, device := range s.Devices {
		needs.Paths = append(needs.Paths, unescaped(cmp.Or(device.Source, device.Target)))
	}
	for _, v := range s.Volumes {
		if options := p.config.Volumes[v.Source].Options; strings.Contains(options["o"], "bind") {
			needs.Paths = append(needs.Paths, unescaped(options["device"]))
		}
	}
	for _, mode := range []string{s.NetworkMode, s.Pid, s.Ipc} {
		if owner, shared := strings.CutPrefix(mode, "container:"); shared {
			needs.Owners = append(needs.Owners, owner)
		}
	}
	for _, service := range s.providers() {
		if owners := p.containersOf(service); len(owners) > 0 {
			needs.Owners = append(needs.Owners, owners[0].ID)
		}
	}
	return needs
}

// checkProviders refuses a container that gets variables from a provider. Compose sets those only in an up that runs the
// provider too, which may create or change things outside this host.
//
// Upstream: Compose 2.40.3: pkg/compose/plugins.go, runPlugin.
func (p *Plan) checkProviders(c engine.Container) error {
	for _, name := range sortedKeys(p.config.Services[c.Service].DependsOn) {
		if p.config.Services[name].Provider != nil {
			return fmt.Errorf("container %s would lose the variables of the provider %s, which weft does not run; "+
				"to remove it, so that its anonymous volumes start empty, first type: %s; after the move, run Compose's up again",
				c.Name, name, dockerCommand("rm", "-f", c.Name))
		}
	}
	return nil
}

// checkFurtherImages refuses a service whose hooks or volumes need an image that is gone. A pull could fail, or bring
// another version.
func (p *Plan) checkFurtherImages(ctx context.Context, service string) error {
	s := p.config.Services[service]
	var names []string
	for _, hook := range s.PreStart {
		if hook.Image != "" {
			names = append(names, hook.Image)
		}
	}
	for _, v := range s.Volumes {
		if v.Type == "image" {
			names = append(names, v.Source)
		}
	}
	missing, err := p.options.Docker.Inspect(ctx, engine.Images, names, new([]image))
	if err != nil || len(missing) == 0 {
		return err
	}
	return fmt.Errorf("service %s would not start again, because the image %s is gone; first type: %s", service, missing[0], dockerCommand("pull", missing[0]))
}

// lacksSomething matches the errors in which Compose misses something that the project names. Its dry run also fails for
// reasons of its own, and an old Compose has none.
var lacksSomething = lazyregexp.New(`external.*(not found|not be found)|no such file or directory|requires? Docker |not support|unsupported`)

// rehearseRecreation has Compose go through the recreation as a dry run. That covers all that Compose itself looks up for
// it, such as external networks and volumes, seccomp profiles and its plugin for models.
func (p *Plan) rehearseRecreation(ctx context.Context) error {
	_, _, err := p.dryRunOfUp("--force-recreate").outputs(ctx)
	if err == nil || !lacksSomething().MatchString(err.Error()) {
		return nil
	}
	return fmt.Errorf("the containers could not be created again (%w); provide that, or take it out of the project, and first type: %s",
		err, p.composeCommand("up", "-d"))
}

// noteHooks names the services whose hooks run again. Nothing tells in advance whether they will succeed.
func (p *Plan) noteHooks() {
	hasNone := func(name string) bool {
		s := p.config.Services[name]
		return len(s.PreStart)+len(s.PostStart)+len(s.PreStop) == 0
	}
	if services := slices.DeleteFunc(sortedKeys(replicas(p.running())), hasNone); len(services) > 0 {
		p.notef("As with every stop and start, Compose runs the hooks of: %s.", strings.Join(services, ", "))
	}
}
