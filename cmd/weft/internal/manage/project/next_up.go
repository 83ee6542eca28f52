package project

import (
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/internal/dockerversion"
	"github.com/weftnet/weft/internal/engine"
)

// noteNextUp names the services that Compose will recreate at the user's next up, because of this change.
func (p *Plan) noteNextUp(ctx context.Context, after config) {
	before := p.config
	if p.options.Undo && p.files.text != "" { // The plan has read the project without its override.
		if withOverride, err := p.compose.withFiles(p.filesBefore()).config(ctx); err == nil {
			before = withOverride
		}
	}
	var services []string
	for _, c := range p.containers {
		edited := !reflect.DeepEqual(before.definitions.Services[c.Service], after.definitions.Services[c.Service])
		if (edited || p.readsEditedDotEnv(c.Service)) && !slices.Contains(p.recreated, c.Service) || p.looksDetached(c) {
			services = append(services, c.Service)
		}
	}
	p.noteRecreation(services)
}

// noteRecreation says that the next up recreates services, and with them those that share their namespaces.
func (p *Plan) noteRecreation(services []string) {
	for i := 0; i < len(services); i++ {
		for _, c := range p.containers {
			if slices.Contains(p.config.Services[c.Service].providers(), services[i]) && !slices.Contains(services, c.Service) {
				services = append(services, c.Service)
			}
		}
	}
	if len(services) > 0 {
		slices.Sort(services)
		p.notef("Your next up recreates %s. That deletes their logs and their files outside volumes.", strings.Join(slices.Compact(services), ", "))
	}
}

// readsEditedDotEnv reports whether a service gets the line of .env that the plan adds or removes as a variable.
func (p *Plan) readsEditedDotEnv(service string) bool {
	if !slices.ContainsFunc(p.edits, func(e composefile.Edit) bool { return e.Path == p.files.dotEnv }) {
		return false
	}
	isDotEnv := func(s composefile.Setting) bool { return filepath.Clean(fmt.Sprint(s.Value)) == ".env" }
	return slices.ContainsFunc(p.userFiles, func(f userFile) bool {
		var file struct {
			Services map[string]struct {
				EnvFile any `json:"env_file"`
			}
		}
		decodeFile(f.text, &file)
		return slices.ContainsFunc(composefile.Flatten(file.Services[service].EnvFile), isDotEnv)
	})
}

// looksDetached reports whether Compose will miss a network of a container, which gets that network's ID only at its
// next start.
//
// Upstream: Compose 5.2.0, 5.7.1 (not 5.1.2, 5.7.2): pkg/compose/reconcile.go, hasNetworkMismatch.
func (p *Plan) looksDetached(c engine.Container) bool {
	v := dockerversion.Parse(p.compose.version)
	return v.AtLeast(5, 2, 0) && !v.AtLeast(5, 7, 2) && !c.State.Running && slices.ContainsFunc(p.moving, c.AttachedTo)
}

// noteHooks names the services whose hooks the move leaves out. Only Compose runs them.
func (p *Plan) noteHooks(restarts func(service string) bool) {
	var services []string
	for _, c := range p.running() {
		s := p.config.Services[c.Service]
		if len(s.PostStart)+len(s.PreStop) > 0 && restarts(c.Service) && !slices.Contains(services, c.Service) {
			services = append(services, c.Service)
		}
	}
	if len(services) > 0 {
		p.notef("As at a reboot, no hook of %s runs. If post_start sets up something that a restart loses, type afterwards: %s",
			strings.Join(services, ", "), p.composeCommandAfter(append([]string{"restart", "--no-deps"}, services...)...))
	}
}
