package project

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// resolve has Compose read the project with all its profiles, so that the networks of each move. A profile that is not
// in use may lack its env_file, or exclude another one. In that case, only the services in use count.
func (p *Plan) resolve(ctx context.Context, files []string, all []engine.Container) (err error) {
	p.config, err = p.compose.withFiles(files).config(ctx)
	if err != nil && !p.compose.v1 { // Compose 1 always reads all profiles.
		p.notef("Networks that only unused profiles have stay as they are, because Compose cannot read all profiles (%v).", err)
		p.compose.services, err = servicesInUse(ctx, p.compose.withFiles(files), all)
		if err != nil {
			return err
		}
		p.config, err = p.compose.withFiles(files).config(ctx)
	}
	if err == nil && p.config.Name == "" {
		p.config.Name, err = p.nameForV1()
	}
	return err
}

// servicesInUse returns the services that a plain up starts, and those that have a container.
func servicesInUse(ctx context.Context, c compose, all []engine.Container) ([]string, error) {
	plain, err := c.with("config").readConfig(ctx)
	if err != nil {
		return nil, err
	}
	services := slices.DeleteFunc(sortedKeys(plain.Services), func(name string) bool { return plain.Services[name].isJob })
	further := map[string]bool{}
	for _, k := range all {
		if composeLabel(k, "project") == plain.Name && !plain.owns(k) {
			further[k.Service] = true
		}
	}
	if len(further) == 0 {
		return services, nil
	}
	defined, _, err := c.with("--profile", allProfiles, "config", "--services").outputs(ctx)
	for name := range strings.FieldsSeq(string(defined)) {
		if further[name] && !slices.Contains(services, name) {
			services = append(services, name)
		}
	}
	return services, err
}

// notInProjectName matches what Compose 1 removes from the name of a project.
var notInProjectName = lazyregexp.New(`[^-_a-z0-9]`)

// nameForV1 returns the project's name, which no command of Compose 1 prints.
//
// Upstream: Compose 1.29.2: compose/cli/command.py, get_project_name.
func (p *Plan) nameForV1() (string, error) {
	dir, err := filepath.Abs(p.files.workingDir())
	name := cmp.Or(p.options.Project, p.options.variable(dir, "COMPOSE_PROJECT_NAME"), filepath.Base(dir))
	return notInProjectName().ReplaceAllString(strings.ToLower(name), ""), err
}
