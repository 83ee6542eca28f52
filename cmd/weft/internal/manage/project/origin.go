package project

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// checkOrigin refuses containers that were started with another project name, directory or file.
func (p *Plan) checkOrigin() error {
	for _, c := range p.others {
		if len(p.containers) == 0 && p.options.Project == "" && p.startedHere(c) && composeLabel(c, "project") != p.config.Name {
			return fmt.Errorf("project %s has no containers, but %s was started here; choose one with -p, as in: %s", p.config.Name, composeLabel(c, "project"), p.commandFor(c))
		}
	}
	candidates := p.containers
	if len(candidates) == 0 && p.options.ProjectDir == "" { // Another directory gives the project another name.
		candidates = p.others
	}
	for _, c := range candidates {
		if err := p.checkWorkingDir(c); err != nil {
			return err
		}
	}
	known := baseNames(p.files.withOverride())
	for _, c := range p.containers {
		dir := composeLabel(c, "project.working_dir")
		if exists(dir) && !p.startedHere(c) {
			return fmt.Errorf("container %s was started in %s; type: %s", c.Name, dir, p.commandFor(c))
		}
		for _, file := range composePaths(c, "project.config_files") {
			if !filepath.IsAbs(file) {
				file = filepath.Join(dir, file)
			}
			if exists(file) && !slices.Contains(known, filepath.Base(file)) {
				return fmt.Errorf("container %s was started with %s; name all files of the project with -f: %s", c.Name, file, p.commandFor(c))
			}
		}
	}
	return nil
}

func (p *Plan) startedHere(c engine.Container) bool {
	return sameFile(composeLabel(c, "project.working_dir"), p.files.workingDir())
}

// checkWorkingDir refuses a container that was started from the project's file, but with another --project-directory.
func (p *Plan) checkWorkingDir(c engine.Container) error {
	dir := composeLabel(c, "project.working_dir")
	files := composePaths(c, "project.config_files")
	if len(files) == 0 {
		return nil
	}
	first := files[0]
	sameProject := p.options.Project == "" || p.options.Project == composeLabel(c, "project")
	if !sameProject || !exists(dir) || p.startedHere(c) || !sameFile(first, p.files.base[0]) {
		return nil
	}
	ownFile := filepath.Dir(first) == "." && exists(filepath.Join(dir, first)) // Compose 1 records relative paths.
	if ownFile {
		return nil
	}
	args := []string{dir}
	if len(p.options.Files) == 0 {
		args = append(args, repeatFlag("-f", p.files.base)...)
	}
	return fmt.Errorf("container %s was started with another project directory; add %s to this command", c.Name, steps.Line("--project-directory", args...))
}

// checkVariables refuses to define the networks with other variables than the user does, as when sudo drops them.
func (p *Plan) checkVariables() error {
	for _, c := range p.containers {
		if file := p.omittedEnvFile(c); file != "" {
			return fmt.Errorf("container %s was started with --env-file %s; add --env-file .env if that no longer applies, or else type: %s",
				c.Name, file, p.commandFor(c))
		}
	}
	var texts []string
	for _, f := range p.userFiles {
		var file struct {
			Name, Networks any
			Services, Jobs map[string]struct{ Networks any }
		}
		decodeFile(f.text, &file)
		texts = append(texts, fmt.Sprint(file))
	}
	var missing []string
	for _, match := range variableName().FindAllStringSubmatch(strings.Join(texts, " "), -1) {
		if slices.Contains(p.config.unset, match[1]) && !slices.Contains(missing, match[1]) {
			missing = append(missing, match[1])
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the project's networks use variables that are not set: %s; write them into .env (NAME= if empty), "+
		"or pass them on: %s", strings.Join(missing, ","), p.options.commandWithVariables(missing))
}

var variableName = lazyregexp.New(`\$\{?(\w+)`)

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
