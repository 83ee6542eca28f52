package install

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Docker reads and changes an engine's plugins with Docker's client.
type Docker struct{ Client steps.Program }

// Rootless reports whether the engine is rootless Docker.
func (d Docker) Rootless(ctx context.Context) (bool, error) {
	out, err := d.Client.Output(ctx, "info", "--format", "{{.SecurityOptions}}")
	return strings.Contains(string(out), "name=rootless"), err
}

// Snap reports whether the engine is Docker's snap. Its data root can be moved, but it calls every host Ubuntu Core.
func (d Docker) Snap(ctx context.Context) (bool, error) {
	out, err := d.Client.Output(ctx, "info", "--format", "{{.OperatingSystem}}\t{{.DockerRootDir}}")
	system, dataRoot, _ := strings.Cut(string(out), "\t")
	return strings.HasPrefix(system, "Ubuntu Core") || strings.HasPrefix(dataRoot, "/var/snap/"), err
}

// Find returns the plugin of a name, or nil, and weft's other plugins.
func (d Docker) Find(ctx context.Context, name string) (found *Plugin, others []Plugin, err error) {
	out, err := d.Client.Output(ctx, "plugin", "ls", "--quiet", "--no-trunc")
	ids := strings.Fields(string(out))
	if err != nil || len(ids) == 0 {
		return nil, nil, err
	}
	out, err = d.Client.Output(ctx, append([]string{"plugin", "inspect"}, ids...)...)
	if err != nil {
		return nil, nil, err
	}
	var all []Plugin
	if err := json.Unmarshal(out, &all); err != nil {
		return nil, nil, fmt.Errorf("docker plugin inspect: %w", err)
	}
	for _, p := range all {
		switch {
		case p.HasName(name) && !p.isWeft():
			return nil, nil, fmt.Errorf("plugin %s: not weft; choose another name with --plugin", p.Name)
		case p.HasName(name):
			found = &p
		case p.isWeft():
			others = append(others, p)
		}
	}
	return found, others, nil
}

// create returns the step that creates a plugin from a bundle.
func (d Docker) create(name, bundle string) steps.Step {
	create := d.Client.Step("plugin", "create", name, bundle)
	do := func(ctx context.Context) error {
		err := create.Do(ctx)
		if err != nil && strings.Contains(err.Error(), "content sha256:") {
			return d.createFromCopy(ctx, name, bundle)
		}
		return err
	}
	return steps.Step{Line: create.Line, Do: do}.UndoneBy(d.Client.Step("plugin", "rm", "-f", name))
}

// createFromCopy creates a second plugin from a bundle. The engine refuses the same files twice, unless their times
// differ.
func (d Docker) createFromCopy(ctx context.Context, name, bundle string) error {
	dir, err := os.MkdirTemp("", "weft-plugin")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.CopyFS(dir, os.DirFS(bundle)); err != nil {
		return fmt.Errorf("copy the bundle: %w", err)
	}
	return d.Client.Step("plugin", "create", name, dir).Do(ctx)
}

// Remove returns the steps that remove a plugin with its records. It refuses if one of the networks uses the plugin.
// The steps use force, because the engine's own count of a plugin's users is wrong after a restart of either.
func (d Docker) Remove(p Plugin, networks []engine.Network) ([]steps.Step, error) {
	var used []string
	for _, n := range networks {
		if p.HasName(n.Driver) || p.HasName(n.IPAM.Driver) {
			used = append(used, n.Name)
		}
	}
	if len(used) > 0 {
		slices.Sort(used)
		return nil, fmt.Errorf("plugin %s: networks use it; remove their containers, then type %s", p.Name, steps.Line("docker network rm", used...))
	}
	var list []steps.Step
	if p.Enabled {
		disable := d.Client.Step("plugin", "disable", "-f", p.Name)
		list = append(list, disable.UndoneBy(d.Client.Step("plugin", "enable", p.Name)))
	}
	return append(list, d.Client.Step("plugin", "rm", "-f", p.Name)), nil
}
