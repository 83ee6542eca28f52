package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
)

// compose is the program Compose, with the arguments that select a project.
type compose struct {
	program steps.Program
	args    []string
	v1      bool // whether it is Compose 1
}

// findCompose returns docker compose or docker-compose. Containers of Compose 1 stay with it if it is installed,
// because later versions would rename them.
func findCompose(ctx context.Context, docker steps.Program, preferV1 bool) (compose, error) {
	docker.Env = append(slices.Clone(docker.Env), "COMPOSE_REMOVE_ORPHANS=false", "COMPOSE_ANSI=never")
	if dir, err := os.Getwd(); err == nil { // Projects use ${PWD} in paths, and sudo drops it.
		docker.Env = append(docker.Env, "PWD="+dir)
	}
	candidates := []compose{
		{program: docker, args: []string{"compose"}},
		{program: steps.Program{Name: "docker-compose", Env: docker.Env, Inherited: docker.Inherited}},
	}
	if preferV1 {
		slices.Reverse(candidates)
	}
	for _, c := range candidates {
		if version, _, err := c.with("version", "--short").outputs(ctx); err == nil {
			c.v1 = strings.HasPrefix(string(version), "1.")
			return c, nil
		}
	}
	return compose{}, errors.New("neither docker compose nor docker-compose runs; install Compose, or use sudo -E if only your user has it")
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
var unsetVariable = regexp.MustCompile(`The \\?"?(\w+)\\?"? variable is not set`)

// config has Compose resolve the project.
func (c compose) config(ctx context.Context) (config, error) {
	text, warnings, err := c.with("config").outputs(ctx)
	if err := configError(warnings, err); err != nil {
		return config{}, err
	}
	return parseConfig(text)
}

func (c compose) profiles(ctx context.Context) ([]string, error) {
	text, warnings, err := c.with("config", "--profiles").outputs(ctx)
	return strings.Fields(string(text)), configError(warnings, err)
}

// configError makes an error of unset variables too, because Compose would go on with an empty password or path.
func configError(warnings string, err error) error {
	var names []string
	for _, match := range unsetVariable.FindAllStringSubmatch(warnings, -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)
	list := strings.Join(slices.Compact(names), ",")
	switch {
	case list != "":
		return fmt.Errorf("the project uses variables that are not set: %s; write them into .env (NAME= if empty), or pass them with sudo --preserve-env=%[1]s", list)
	case err != nil && strings.Contains(warnings, "variable"):
		return fmt.Errorf("%w; if sudo dropped a variable, use sudo -E", err)
	}
	return err
}

func repeatFlag(flag string, values []string) (args []string) {
	for _, value := range values {
		args = append(args, flag, value)
	}
	return args
}
