package install

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Find returns the plugin of a name, or nil, and weft's other plugins.
func Find(ctx context.Context, client docker.Client, name string) (found *Plugin, others []Plugin, err error) {
	var all []Plugin
	if err := client.ListPlugins(ctx, &all); err != nil {
		return nil, nil, err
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

// createStep returns the step that creates a plugin from a bundle.
func createStep(client docker.Client, name, bundle string) steps.Step {
	create := client.Step("plugin", "create", name, bundle)
	do := func(ctx context.Context) error {
		err := create.Do(ctx)
		if err != nil && strings.Contains(err.Error(), "content sha256:") {
			return createFromCopy(ctx, client, name, bundle)
		}
		return err
	}
	undo := func(ctx context.Context) error { return removeCreated(ctx, client, name) }
	return steps.Step{Line: create.Line, Do: do}.UndoneBy(docker.APIStep(undo, "plugin", "rm", "-f", name))
}

// removeCreated removes a new plugin, unless another command has begun to change it.
func removeCreated(ctx context.Context, client docker.Client, name string) error {
	plugin, err := client.Manage(ctx, name)
	if err != nil {
		return err
	}
	lock, err := docker.LockPluginIfPossible(ctx, plugin)
	if err != nil {
		return err
	}
	defer lock.Unlock()
	if err := plugin.Remove(ctx); err != nil {
		return err
	}
	return client.Sync(ctx)
}

// createFromCopy creates a second plugin from a bundle. The engine refuses the same files twice, unless their times
// differ.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/backend_linux.go, CreateFromContext.
func createFromCopy(ctx context.Context, client docker.Client, name, bundle string) error {
	dir, err := os.MkdirTemp("", "weft-plugin")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.CopyFS(dir, os.DirFS(bundle)); err != nil {
		return fmt.Errorf("copy the bundle: %w", err)
	}
	return client.Step("plugin", "create", name, dir).Do(ctx)
}

// NetworksOf returns the networks whose driver or IPAM driver is the plugin, sorted by name.
func NetworksOf(p *engine.Managed, networks []engine.Network) (used []engine.Network) {
	for _, n := range networks {
		if withTag(n.Driver) == p.Name || withTag(n.IPAM.Driver) == p.Name {
			used = append(used, n)
		}
	}
	slices.SortFunc(used, func(a, b engine.Network) int { return strings.Compare(a.Name, b.Name) })
	return used
}

// Remove returns the steps that remove a plugin with its records. No network may use it, and the caller must hold its
// lock.
func Remove(p *engine.Managed) []steps.Step {
	var list []steps.Step
	if p.Enabled {
		disable := docker.DisableStep(p, p.Name)
		list = append(list, disable.UndoneBy(docker.EnableStep(p, p.Name)))
	}
	return append(list, docker.APIStep(p.Remove, "plugin", "rm", "-f", p.Name))
}
