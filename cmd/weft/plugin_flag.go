package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
)

// pluginListTimeout limits the wait for the installed plugins in commands that may work without the engine.
const pluginListTimeout = 5 * time.Second

// pluginFlag adds --plugin. It returns a function that returns the plugin's name once the flags are parsed. Without
// the flag, that is the only installed plugin, or else weft.
func (p program) pluginFlag(c *cobra.Command) func() string {
	choose := p.pluginChoice(c)
	return func() string {
		name, _ := choose()
		return name
	}
}

// localPluginFlag is pluginFlag for commands that do not apply to a swarm, whose plugin they must not choose unasked.
func (p program) localPluginFlag(c *cobra.Command) func() (string, error) {
	choose := p.pluginChoice(c)
	return func() (string, error) {
		name, swarmOnly := choose()
		if swarmOnly {
			return "", fmt.Errorf("plugin %s: only for the networks of a swarm, see docs/swarm.md; for %s, first type weft-plugin/weft install --plugin weft",
				name, c.CommandPath())
		}
		return name, nil
	}
}

// pluginChoice adds --plugin. swarmOnly is set if a swarm's plugin takes the place of the default.
func (p program) pluginChoice(c *cobra.Command) func() (name string, swarmOnly bool) {
	typed := c.Flags().String("plugin", create.DefaultPlugin, "the plugin's name in docker plugin ls, if there are several")
	return func() (string, bool) {
		if c.Flags().Changed("plugin") {
			return *typed, false
		}
		only, ok := p.onlyPlugin(c.Context())
		if !ok || only.HasName(create.DefaultPlugin) {
			return create.DefaultPlugin, false
		}
		return only.ShortName(), only.ForSwarm()
	}
}

// onlyPlugin returns the managed plugin of a host that has no other one, and does not run weft as a service.
func (p program) onlyPlugin(ctx context.Context) (only install.Plugin, ok bool) {
	if _, err := os.Stat(p.hostPath(daemon.DefaultSocket)); err == nil {
		return only, false
	}
	plugins := p.installedPlugins(ctx)
	if len(plugins) != 1 {
		return only, false
	}
	return plugins[0], true
}

// installedPlugins returns weft's managed plugins, or none if the engine does not respond. A command that needs the
// engine reports that with its next query.
func (p program) installedPlugins(ctx context.Context) []install.Plugin {
	client, err := p.dockerClient()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pluginListTimeout)
	defer cancel()
	plugins, _ := install.Plugins(ctx, client)
	return plugins
}
