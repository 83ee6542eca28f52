package project

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	composetext "github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// This file builds every command that a message advises. Each selects the project as the user did, and is quoted for
// the shell.

// projectFlags returns the flags, other than -f, that select the project for both weft and Compose.
func (o Options) projectFlags() []string {
	flags := repeatFlag("--env-file", o.EnvFiles)
	if o.Project != "" {
		flags = append(flags, "-p", o.Project)
	}
	if o.ProjectDir != "" {
		flags = append(flags, "--project-directory", o.ProjectDir)
	}
	return flags
}

// migrateArgs returns the arguments of weft that select the project for a move.
func (o Options) migrateArgs() []string {
	args := slices.Concat([]string{"migrate"}, repeatFlag("-f", o.Files), o.projectFlags())
	if o.Plugin != "" {
		args = append(args, "--plugin", o.Plugin)
	}
	return args
}

// migrateCommand returns weft migrate for the same project, with further flags.
func (o Options) migrateCommand(flags ...string) string {
	return o.Sudo + steps.Line("weft", append(o.migrateArgs(), flags...)...)
}

// filesBefore returns the files that describe the project before the change.
func (p *Plan) filesBefore() []string {
	if p.files.text != "" {
		return p.files.withOverride()
	}
	return p.files.base
}

func (p *Plan) filesAfter() []string {
	if p.usesOverride() {
		return p.files.withOverride()
	}
	return p.files.base
}

// composeCommand returns a command of Compose for the project as it is before the change.
func (p *Plan) composeCommand(args ...string) string {
	return p.composeCommandFor(p.filesBefore(), args...)
}

func (p *Plan) composeCommandAfter(args ...string) string {
	return p.composeCommandFor(p.filesAfter(), args...)
}

// upCommand returns the command that starts the project after the change.
func (p *Plan) upCommand() string { return p.composeCommandAfter(p.upArguments()...) }

// composeCommandFor returns a command of Compose that reads the files, with the profiles in use. It names the files
// unless Compose finds them itself.
func (p *Plan) composeCommandFor(files []string, args ...string) string {
	program := "docker compose"
	if p.compose.standalone() {
		program = "docker-compose"
	}
	if len(p.options.Files) == 0 && p.files.reminder == "" {
		files = nil
	}
	return steps.Line(program, slices.Concat(repeatFlag("-f", files), p.options.projectFlags(), repeatFlag("--profile", p.profiles()), args)...)
}

// dockerCommand returns a command of Docker's client.
func dockerCommand(args ...string) string { return steps.Line("docker", args...) }

// Command returns weft migrate for the project, to be typed in any directory. sudo precedes weft.
func (p Project) Command(sudo string, flags ...string) string {
	o := p.options
	o.Sudo = sudo
	o.Files = relativeTo(p.dir, o.Files)
	o.EnvFiles = relativeTo(p.dir, o.EnvFiles)
	return p.inDirectory(o.migrateCommand(flags...))
}

// ComposeCommand returns a command of Compose for the project as it runs, to be typed in any directory.
func (p Project) ComposeCommand(program string, args ...string) string {
	return p.inDirectory(p.composeLine(program, args...))
}

// RecreateCommand returns the command that creates the project's containers again, and starts no further service.
func (p Project) RecreateCommand(program string) string {
	return p.ComposeCommand(program, append([]string{"up", "-d", "--force-recreate"}, servicesToName(p.services, p.containers)...)...)
}

// composeLine returns a command of Compose for the project's directory. The labels of containers that a move has kept
// lack its override, and without that, Compose would put the project back on Docker's drivers.
func (p Project) composeLine(program string, args ...string) string {
	files := slices.Clone(p.options.Files)
	if p.Override != "" && !slices.Contains(files, p.Override) {
		files = append(files, p.Override)
	}
	selection := slices.Concat(
		repeatFlag("-f", relativeTo(p.dir, files)),
		p.options.projectFlags(),
		repeatFlag("--profile", profilesInUse(p.services, p.containers)),
	)
	return steps.Line(program, append(selection, args...)...)
}

func (p Project) inDirectory(command string) string {
	return steps.Line("cd", p.dir) + " && " + command
}

func relativeTo(dir string, paths []string) (relative []string) {
	for _, path := range paths {
		relative = append(relative, strings.TrimPrefix(path, dir+"/"))
	}
	return relative
}

// commandFor returns weft migrate in the same direction, for the project as a container's labels describe it.
func (p *Plan) commandFor(c engine.Container) string {
	project, ok := FindProject(engine.ComposeProjectOf(c.Config.Labels))
	if !ok {
		project = Project{dir: composeLabel(c, "project.working_dir"), options: Options{Project: composeLabel(c, "project")}}
	}
	project.options.Plugin = p.options.Plugin
	return project.Command(p.options.Sudo, p.options.modeFlags()...)
}

// modeFlags returns the flags that say what to do with the project.
func (o Options) modeFlags() (flags []string) {
	if o.Undo {
		return []string{"--undo"}
	}
	if o.InPlace {
		flags = append(flags, "--in-place")
	}
	if o.Egress != "" {
		flags = append(flags, "--egress", o.Egress)
	}
	return flags
}

// repeatedCommand returns the user's command. A dry run stays one.
func (o Options) repeatedCommand() string {
	flags := o.modeFlags()
	if o.DryRun {
		flags = append(flags, "--dry-run")
	}
	return o.migrateCommand(flags...)
}

// commandWithVariables returns the user's command under a sudo that passes variables on.
func (o Options) commandWithVariables(names []string) string {
	o.Sudo = "sudo --preserve-env=" + strings.Join(names, ",") + " "
	return o.repeatedCommand()
}

// adviseSudo adds the user's command under sudo to an error that root would not get.
func (o Options) adviseSudo(err error) error {
	if o.Superuser || !errors.Is(err, fs.ErrPermission) {
		return err
	}
	o.Sudo = "sudo "
	return fmt.Errorf("a move needs root, because its journal is in Docker's data directory; type: %s", o.repeatedCommand())
}

// redoCommand returns the commands that move the project back, and then to weft again.
func (p *Plan) redoCommand() string {
	again := p.options
	if len(again.Files) > 0 { // The second command can name only the files that the first one leaves.
		again.Files = p.files.base
		if rest, _ := usersPart(p.files.text); rest != "" {
			again.Files = p.files.withOverride()
		}
	}
	return p.options.migrateCommand("--undo") + " && " + again.migrateCommand(again.modeFlags()...)
}

// UpCommand returns the command that creates a container of Compose, or "" if this host lacks its project's files.
func UpCommand(c engine.Container) string {
	project, found := FindProject(c.Project)
	if !found {
		return ""
	}
	return project.ComposeCommand(composetext.Program(c.Project.Version), "up", "-d", c.Service)
}
