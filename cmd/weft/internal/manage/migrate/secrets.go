package migrate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// fileSource is an entry of a project's secrets or configs. Compose mounts a file, and copies the other kinds into the
// container.
type fileSource struct{ File, Environment, Content string }

// fileReference is an entry of a service's secrets or configs.
type fileReference struct{ Source, Target string }

// UnmarshalJSON also reads the short syntax, which is the source alone.
func (r *fileReference) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &r.Source) == nil {
		return nil
	}
	type long fileReference
	return json.Unmarshal(data, (*long)(r))
}

// serviceFile is a secret or a config of a service.
type serviceFile struct {
	fileSource
	kind   string // "secret" or "config"
	name   string
	target string // the path in the container
}

func (c config) filesOf(s service) (files []serviceFile) {
	add := func(kind, dir string, references []fileReference, sources map[string]fileSource) {
		for _, r := range references {
			target := unescaped(cmp.Or(r.Target, r.Source))
			if !path.IsAbs(target) {
				target = path.Join(dir, target)
			}
			files = append(files, serviceFile{fileSource: sources[r.Source], kind: kind, name: r.Source, target: target})
		}
	}
	add("secret", "/run/secrets", s.Secrets, c.Secrets)
	add("config", "/", s.Configs, c.Configs)
	return files
}

// checkCopiedFiles refuses a container whose secrets or configs need variables that sudo has dropped. Neither config nor a
// dry run of Compose shows that: it reads them only when it starts the container.
//
// Upstream: Compose 2.40.3: pkg/compose/secrets.go, injectSecrets, injectConfigs.
func (p *Plan) checkCopiedFiles(c engine.Container) error {
	var unset []string
	for _, f := range p.config.filesOf(p.config.Services[c.Service]) {
		value, isSet := p.variableOf(f)
		switch {
		case f.Environment != "" && !isSet:
			unset = append(unset, f.Environment)
		case f.Environment != "" && hasOtherContent(c, f.target, value):
			return fmt.Errorf("container %s has another %s %s than the variable %s gives now; if you changed it, first type: %s; otherwise, pass it on: %s",
				c.Name, f.kind, f.name, f.Environment, p.composeCommand("up", "-d", "--force-recreate", c.Service),
				p.options.commandWithVariables([]string{f.Environment}))
		case f.Content != "" && hasOtherContent(c, f.target, f.Content):
			unset = append(unset, p.config.unset...)
		}
	}
	if len(unset) == 0 {
		return nil
	}
	return p.unsetVariablesError(p.withOtherUnsetVariables(unset))
}

// withOtherUnsetVariables adds the unset variables of all secrets and configs in use, so that one command passes all on.
func (p *Plan) withOtherUnsetVariables(names []string) []string {
	unset := map[string]bool{}
	for _, name := range names {
		unset[name] = true
	}
	for _, c := range p.containers {
		for _, f := range p.config.filesOf(p.config.Services[c.Service]) {
			if _, isSet := p.variableOf(f); f.Environment != "" && !isSet {
				unset[f.Environment] = true
			}
		}
	}
	return sortedKeys(unset)
}

// variableOf looks up the variable of a secret or a config as Compose does: in its environment, then in the env files,
// and for a secret in those of the included project that defines it.
func (p *Plan) variableOf(f serviceFile) (value string, isSet bool) {
	if f.Environment == "" {
		return "", false
	}
	for _, entry := range p.compose.program.Environ() {
		if value, isSet := strings.CutPrefix(entry, f.Environment+"="); isSet {
			return value, true
		}
	}
	variables := p.options.fileVariables(p.files.workingDir())
	maps.Copy(variables, p.options.fileVariables(filepath.Dir(p.files.dotEnv)))
	if value, isSet := variables[f.Environment]; isSet || f.kind != "secret" {
		return value, isSet
	}
	value, isSet = p.options.secretsFromEnvFiles(p.files.base, p.files.workingDir(), variables)[f.name]
	return value, isSet
}

// hasOtherContent reports whether a running container is known to have another text in a file. Only root can read it.
func hasOtherContent(c engine.Container, target, text string) bool {
	if c.State.Pid == 0 {
		return false
	}
	root := filepath.Join("/proc", strconv.Itoa(c.State.Pid), "root")
	data, err := safefile.ReadBelow(root, target, int64(len(text))+1)
	return err == nil && !sameText(text, string(data))
}
