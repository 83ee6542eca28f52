package project

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	composetext "github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// A container cannot get a label, so Compose recreates a service that needs one for Traefik. That comes after the move
// has passed its checks, so that a rollback loses nothing.

// planRecreation has a service recreated after the move, if it runs. It refuses if more than the label would change.
func (p *Plan) planRecreation(ctx context.Context, service string) error {
	containers := p.containersOf(service)
	if !slices.ContainsFunc(containers, func(c engine.Container) bool { return c.State.Running }) {
		return nil
	}
	if err := p.checkRecreation(ctx, service, containers); err != nil {
		return fmt.Errorf("service %s needs the label %s, but weft does not recreate it, because %w; "+
			"add that label, apply it with Compose, and repeat this command, or add --egress engine", service, strings.Join(p.labels[service], " and "), err)
	}
	p.recreated = append(p.recreated, service)
	return nil
}

func (p *Plan) checkRecreation(ctx context.Context, name string, containers []engine.Container) error {
	s := p.config.Services[name]
	if len(s.Secrets)+len(s.Configs) > 0 && p.config.copiesFiles() {
		return errors.New("its secrets or configs may need variables")
	}
	for _, c := range containers {
		for _, e := range c.Endpoints {
			if !slices.ContainsFunc(s.networks(), func(key string) bool { return p.config.networkName(key) == e.NetworkName }) {
				return fmt.Errorf("%s would lose the network %s", c.Name, e.NetworkName)
			}
		}
		// Compose looks the path of an image's volume up literally, and so misses VOLUME /data/.
		// Upstream: Compose 2.40.3: pkg/compose/create.go, buildContainerMountOptions.
		for spelled := range c.Config.Volumes {
			if _, isDeclared := c.Config.Volumes[path.Clean(spelled)]; !isDeclared && !s.mounts(path.Clean(spelled)) {
				return fmt.Errorf("Compose would replace its volume at %s with an empty one", spelled) //nolint:staticcheck // It begins with a name.
			}
		}
	}
	isOwn := func(c engine.Container) bool { return p.config.owns(c) && c.Service == name }
	others := slices.DeleteFunc(slices.Concat(p.containers, p.others), isOwn)
	if err := dependents.CheckRecreation(ctx, p.options.Docker, others, containers); err != nil {
		return err
	}
	if !p.isUpToDate(ctx, name, containers) {
		return errors.New("its image, its settings or their variables differ from those that it runs with")
	}
	return nil
}

// wouldRecreate matches the line in which a dry run of Compose names an outdated container.
var wouldRecreate = lazyregexp.New(`Container \S+ +Recreate\b`)

// isUpToDate reports whether Compose is known to leave the containers of a service as they are now.
func (p *Plan) isUpToDate(ctx context.Context, service string, containers []engine.Container) bool {
	c := p.compose.withEngine().withFiles(p.filesBefore())
	if c.v1 { // It has no dry run, but its hash covers the image.
		out, _, err := c.with("config", "--hash", service).outputs(ctx)
		differs := func(k engine.Container) bool { return !strings.Contains(string(out), composeLabel(k, "config-hash")) }
		return err == nil && !slices.ContainsFunc(containers, differs)
	}
	dryRun := c.with("--dry-run", "--ansi", "never", "--progress", "plain", "up", "--no-start", "--remove-orphans=false")
	out, progress, err := dryRun.with(p.onlyThese(service)...).outputs(ctx)
	return err == nil && !wouldRecreate().MatchString(string(out)+progress)
}

// onlyThese returns the arguments that limit a compose up to services, with the images and replicas that they have now.
// Without --no-deps, Compose would start services that the user has stopped, and run jobs.
func (p *Plan) onlyThese(services ...string) []string {
	args := []string{"--no-deps", "--no-build"}
	if slices.ContainsFunc(services, func(name string) bool { return p.config.Services[name].PullPolicy != "" }) && !p.compose.v1 {
		args = append(args, "--pull", "never")
	}
	for _, name := range services {
		if p.isReplicated(name) {
			args = append(args, "--scale", fmt.Sprintf("%s=%d", name, len(p.containersOf(name))))
		}
	}
	return append(args, services...)
}

func (p *Plan) recreateArgs() []string {
	return append([]string{"up", "-d", "--force-recreate"}, p.onlyThese(p.recreated...)...)
}

func (p *Plan) recreateCommand() string { return p.composeCommandAfter(p.recreateArgs()...) }

func (p *Plan) recreateStep() steps.Step {
	c := p.compose.withEngine().withFiles(p.filesAfter()).with(p.recreateArgs()...)
	if !c.v1 {
		c = c.with("--remove-orphans=false")
	}
	return steps.Step{Line: p.recreateCommand(), Do: c.step().Do}
}

// recreateNote is for the run that finishes a killed one. That may lack the project's variables.
func (p *Plan) recreateNote() string {
	return "Warning: the move is complete only once " + strings.Join(p.recreated, ", ") + " is recreated; " +
		composetext.SaveFiles + ", then type: " + p.recreateCommand()
}

// missingLabelsNote says how to give services the labels for Traefik that only their files have, as after a kill.
func (p *Plan) missingLabelsNote() []string {
	for _, c := range p.running() {
		labels := p.config.Services[c.Service].Labels
		inFiles := portreader.HasTraefikPort(labels)
		if inFiles && len(portreader.MissingTraefikLabels(c)) > 0 && !slices.Contains(p.recreated, c.Service) {
			p.recreated = append(p.recreated, c.Service)
		}
	}
	if len(p.recreated) == 0 || p.options.Undo {
		return nil
	}
	return []string{p.recreateNote()}
}
