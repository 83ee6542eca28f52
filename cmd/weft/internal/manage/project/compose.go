package project

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/dockerversion"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// compose is the program Compose, with the arguments that select a project.
type compose struct {
	program  steps.Program
	args     []string
	socket   string // the engine's
	version  string
	v1       bool     // whether it is Compose 1
	services []string // the services that config reads, or none for all
}

// findCompose returns docker compose or docker-compose. Containers of Compose 1 stay with it if it is installed,
// because later versions would rename them.
//
// The environment is that of the user, since a project can use any variable, even DOCKER_HOST.
func findCompose(ctx context.Context, client docker.Client, preferV1 bool) (compose, error) {
	plugin := steps.Program{Name: client.CLI.Name, Dir: client.CLI.Dir, EndsWithCaller: true}
	if dir, err := filepath.Abs(plugin.Dir); err == nil { // Projects use ${PWD} in paths, and sudo drops it.
		plugin.Env = []string{"PWD=" + dir}
	}
	standalone := plugin
	standalone.Name = "docker-compose"
	candidates := []compose{
		{program: plugin, args: []string{"compose"}, socket: client.Socket},
		{program: standalone, socket: client.Socket},
	}
	if preferV1 {
		slices.Reverse(candidates)
	}
	for _, c := range candidates {
		if version, _, err := c.with("version", "--short").outputs(ctx); err == nil {
			c.version = string(version)
			c.v1 = strings.HasPrefix(c.version, "1.")
			return c, nil
		}
	}
	return compose{}, errors.New("neither docker compose nor docker-compose runs; install Compose, or use sudo -E if only your user has it")
}

func (c compose) standalone() bool { return c.program.Name == "docker-compose" }

// withEngine directs Compose at weft's engine, for the commands that need one.
func (c compose) withEngine() compose {
	c.args = append([]string{"-H", "unix://" + c.socket}, c.args...)
	return c
}

func (c compose) with(args ...string) compose {
	c.args = slices.Concat(c.args, args)
	return c
}

func (c compose) withFiles(files []string) compose { return c.with(repeatFlag("-f", files)...) }
func (c compose) step() steps.Step                 { return c.program.Step(c.args...) }

func (c compose) outputs(ctx context.Context) (stdout []byte, stderr string, err error) {
	return c.program.Outputs(ctx, c.args...)
}

// unsetVariable matches the warning of Compose about a variable without a value.
var unsetVariable = lazyregexp.New(`The \\?"?(\w+)\\?"? variable is not set`)

// allProfiles is the value of --profile that enables all.
const allProfiles = "*"

// configCommand returns Compose's config for all services that count. It names them instead of their profiles, which
// may have further services that Compose cannot read.
func (c compose) configCommand() compose {
	if len(c.services) == 0 {
		c = c.with("--profile", allProfiles)
	}
	if dockerversion.Parse(c.version).AtLeast(5, 8, 0) { // It leaves out the networks that only jobs use.
		c = c.with("--all-resources")
	}
	return c.with("config").with(c.services...)
}

// config has Compose resolve the project.
func (c compose) config(ctx context.Context) (config, error) {
	return c.configCommand().readConfig(ctx)
}

// readConfig runs a command that prints a project.
func (c compose) readConfig(ctx context.Context) (config, error) {
	text, warnings, err := c.outputs(ctx)
	if err != nil {
		return config{}, configError(warnings, err)
	}
	project, err := parseConfig(text)
	project.unset = unsetVariables(warnings)
	return project, err
}

// missingVariable matches what Compose 2 and Compose 1 print about a variable without a value.
var missingVariable = lazyregexp.New(`variable|Missing mandatory value`)

// configError adds advice to an error of Compose's config that a missing variable or a broken file may have caused.
func configError(warnings string, err error) error {
	if err != nil && missingVariable().MatchString(warnings) {
		return fmt.Errorf("%w; if sudo dropped a variable, use sudo -E", err)
	}
	if err != nil && strings.Contains(warnings, "yaml") {
		return fmt.Errorf("the project's Compose files are not valid (%w); correct that, and repeat this command", err)
	}
	return err
}

func unsetVariables(warnings string) (names []string) {
	for _, match := range unsetVariable().FindAllStringSubmatch(warnings, -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func repeatFlag(flag string, values []string) (args []string) {
	for _, value := range values {
		args = append(args, flag, value)
	}
	return args
}
