package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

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

// migrateCommand returns weft migrate for the same project, with further flags. For a pin, it is the user's command.
func (o Options) migrateCommand(flags ...string) string {
	if o.pins() {
		return o.Sudo + steps.Line("weft", o.pinArgs...)
	}
	if o.Plugin != "" {
		flags = append([]string{"--plugin", o.Plugin}, flags...)
	}
	return o.Sudo + steps.Line("weft migrate", slices.Concat(repeatFlag("-f", o.Files), o.projectFlags(), flags)...)
}

// composeCommand returns a command of Compose for the project as it is before the change.
func (p *Plan) composeCommand(args ...string) string {
	if p.files.text != "" {
		return p.composeCommandFor(p.files.withOverride(), args...)
	}
	return p.composeCommandFor(p.files.base, args...)
}

// applyCommand returns the command that applies the project's files to a container, which stays stopped if it is.
func (p *Plan) applyCommand(c engine.Container) string {
	if !c.State.Running {
		return p.composeCommand("up", "--no-start", c.Service)
	}
	return p.composeCommand("up", "-d", c.Service)
}

// upCommand returns the command that starts the project after the change.
func (p *Plan) upCommand() string {
	if p.usesOverride() {
		return p.composeCommandFor(p.files.withOverride(), "up", "-d")
	}
	return p.composeCommandFor(p.files.base, "up", "-d")
}

// composeCommandFor returns a command of Compose that reads the files. It names them unless Compose finds them itself.
func (p *Plan) composeCommandFor(files []string, args ...string) string {
	program := "docker compose"
	if p.compose.program.Name == "docker-compose" {
		program = "docker-compose"
	}
	if len(p.options.Files) == 0 && p.files.reminder == "" {
		files = nil
	}
	return steps.Line(program, slices.Concat(repeatFlag("-f", files), p.options.projectFlags(), args)...)
}

// dockerCommand returns a command of Docker's client.
func dockerCommand(args ...string) string { return steps.Line("docker", args...) }

// Command returns weft migrate for the project, to be typed in any directory. sudo precedes weft.
func (p Project) Command(sudo string, flags ...string) string {
	o := p.options
	o.Sudo = sudo
	o.Files = relativeTo(p.dir, o.Files)
	o.EnvFiles = relativeTo(p.dir, o.EnvFiles)
	return steps.Line("cd", p.dir) + " && " + o.migrateCommand(flags...)
}

// ComposeCommand returns a command of Compose for the files that the project runs with, to be typed in any directory.
func (p Project) ComposeCommand(program string, args ...string) string {
	files := repeatFlag("-f", relativeTo(p.dir, p.options.Files))
	return steps.Line("cd", p.dir) + " && " + steps.Line(program, slices.Concat(files, p.options.projectFlags(), args)...)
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
	return fmt.Errorf("%w; this project needs root, so type: %s", err, o.repeatedCommand())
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

// outsidersError says how to take containers off a network for the move, and to connect them again as they were.
// automatic means that the project's files name no subnet.
func outsidersError(socket, network string, automatic bool, outsiders []engine.Container) error {
	var names, disconnect, connect []string
	subnetAdvice := ""
	for _, c := range outsiders {
		e := c.Endpoint(network)
		program, args := e.ConnectCommand(socket, c.Name)
		names = append(names, c.Name)
		disconnect = append(disconnect, dockerCommand("network", "disconnect", network, c.Name))
		connect = append(connect, steps.Line(program, args...))
		if fixed := cmp.Or(e.IPAMConfig.IPv4Address, e.IPAMConfig.IPv6Address); fixed != "" && automatic {
			subnetAdvice = fmt.Sprintf("; write the present subnet below ipam, or %s may lose %s", c.Name, fixed)
		}
	}
	return fmt.Errorf("network %s has containers from outside this project: %s; first type: %s%s; after the move, type: %s",
		network, strings.Join(names, ", "), strings.Join(disconnect, " && "), subnetAdvice, strings.Join(connect, " && "))
}
