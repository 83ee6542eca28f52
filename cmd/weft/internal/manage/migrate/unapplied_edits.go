package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// checkUnappliedEdits names the containers that Compose would recreate anyway. It refuses only if an omitted
// --env-file may be the cause, because another version of Compose has the same effect as an edit.
func (p *Plan) checkUnappliedEdits(ctx context.Context) error {
	if !p.Recreates() {
		return nil
	}
	names, known := p.outdatedContainers(ctx)
	if known && len(names) == 0 {
		return nil
	}
	for _, c := range p.containers {
		if file := p.omittedEnvFile(c); file != "" {
			if p.options.pins() {
				return fmt.Errorf("container %s was started with --env-file %s, unlike others of its project; name it in a command of its own", c.Name, file)
			}
			return fmt.Errorf("container %s was started with --env-file %s; add --env-file .env if that no longer applies, or else type: %s",
				c.Name, file, p.commandFor(c))
		}
	}
	if known {
		p.notef("Compose finds changes that are not applied yet to %s. They take effect too, and --undo keeps them.", strings.Join(names, ", "))
	} else {
		p.notef("If you have edited the project since its last up -d, those edits take effect too.")
	}
	return nil
}

// wouldRecreate matches the line in which a dry run of Compose names an outdated container.
var wouldRecreate = lazyregexp.New(`Container (\S+) +Recreate\b`)

// outdatedContainers returns the containers that up -d would recreate. That is not known with an old Compose, which
// has no dry run, or halfway through a migration.
func (p *Plan) outdatedContainers(ctx context.Context) (names []string, known bool) {
	if p.resumed != nil {
		return nil, false
	}
	out, progress, err := p.dryRunOfUp().outputs(ctx)
	for _, match := range wouldRecreate().FindAllStringSubmatch(string(out)+progress, -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)
	return slices.Compact(names), err == nil
}

// dryRunOfUp returns a command that only shows how Compose would create the containers from the present files.
func (p *Plan) dryRunOfUp(flags ...string) compose {
	up := p.withProfiles(p.compose).withFiles(p.filesBefore()).with("--dry-run", "--progress", "plain", "up", "--no-start")
	return p.limitedTo(up.with(flags...), p.containers)
}

// omittedEnvFile returns a file of variables that a container was started with, if the command names none.
func (p *Plan) omittedEnvFile(c engine.Container) string {
	if len(p.options.envFiles()) > 0 {
		return ""
	}
	for _, file := range composePaths(c, "project.environment_file") {
		if exists(file) && !sameFile(file, p.files.dotEnv) && !sameFile(file, ".env") {
			return file
		}
	}
	return ""
}
