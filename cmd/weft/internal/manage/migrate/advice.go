package migrate

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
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

// migrateCommand returns weft migrate for the same project, with further flags.
func (o Options) migrateCommand(flags ...string) string {
	return o.Sudo + steps.Line("weft migrate", slices.Concat(repeatFlag("-f", o.Files), o.projectFlags(), flags)...)
}

// composeCommand returns a command of Compose for the project as it is before the change.
func (p *Plan) composeCommand(args ...string) string {
	if p.files.text != "" {
		return p.composeCommandFor(p.files.withOverride(), args...)
	}
	return p.composeCommandFor(p.files.base, args...)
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
