package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/remedy"
)

// checkNetworkFlag refuses an empty or repeated --network, and the flags that are for a Compose project.
func checkNetworkFlag(c *cobra.Command, networks []string) error {
	if len(networks) == 0 {
		return nil
	}
	if len(networks) > 1 {
		return usageErrorf("--network: given %d times; move one network at a time", len(networks))
	}
	if networks[0] == "" {
		return usageErrorf("--network: empty; choose a name of docker network ls")
	}
	for _, flag := range []string{"file", "project-name", "project-directory", "env-file", "in-place"} {
		if c.Flags().Changed(flag) {
			return usageErrorf("--%s is for a Compose project, and --network edits no file; leave one of them out", flag)
		}
	}
	return nil
}

// parseMoveOptions reads the values of -o.
func parseMoveOptions(c *cobra.Command, list []string, undo bool) (changes move.Changes, err error) {
	changes.Options, err = create.ParseOptions("-o", list)
	switch {
	case err != nil:
		return changes, usageError{err}
	case changes.IsZero():
	case !c.Flags().Changed("network"):
		return changes, usageErrorf("-o: only with --network; for a project, write the option under driver_opts after the move")
	case undo:
		return changes, usageErrorf("-o: sets weft's options, and --undo leaves weft; leave one of them out")
	case changes.Options["egress"] != "" && c.Flags().Changed("egress"):
		return changes, usageErrorf("-o egress and --egress: both set that option; leave one of them out")
	}
	return changes, nil
}

// migrateNetwork moves or updates a network that no Compose project owns. Its advice suits the plugin's installation.
func (p program) migrateNetwork(ctx context.Context, o move.Options, r move.NetworkRequest, runner steps.Runner, yes bool) error {
	var installation remedy.Installation
	if o.Socket != "" {
		installation = p.installationAt(o.Socket, "")
	}
	report, err := p.moveNetwork(ctx, o, r, runner, yes)
	for _, line := range report {
		p.printMigration([]string{installation.Adapt(line)})
	}
	if err != nil {
		return adaptedError{error: err, installation: installation}
	}
	return nil
}

// moveNetwork shows the plan, asks, and runs it. It returns the lines of the report, also with an error.
func (p program) moveNetwork(ctx context.Context, o move.Options, r move.NetworkRequest, runner steps.Runner, yes bool) ([]string, error) {
	o.Publish = func(ctx context.Context, words []string) error {
		_, _, err := p.publishPorts(ctx, func() (string, error) { return o.Socket, nil }, words)
		return err
	}
	r.PluginNetworks = p.allNetworks
	plan, err := move.NewNetworkPlan(ctx, o, r)
	if compose, ok := errors.AsType[move.ComposeError](err); ok {
		p.printMigration(strings.Split(compose.Lines, "\n"))
	}
	if err != nil {
		return nil, err
	}
	defer plan.Close()
	p.printMigration(plan.Describe())
	if plan.Empty() {
		return nil, nil
	}
	if err := p.confirmPaths(ctx, plan, yes, runner.DryRun); err != nil {
		return nil, err
	}
	question := "Move the network?"
	if r.Update {
		question = "Update the network?"
	}
	if !yes && !runner.DryRun {
		if err := p.confirmAction(ctx, question, plan.Verb()+" the network"); err != nil {
			return nil, err
		}
	}
	release := p.outlastInterrupts()
	defer release()
	return plan.Run(ctx, runner)
}

// allNetworks returns the networks of the host's plugins that respond.
func (p program) allNetworks(ctx context.Context) []status.Network {
	plugins, _ := p.fetchNetworks(ctx, func() ([]string, error) { return p.findSockets(ctx, "") }) // The way back needs no plugin.
	return plugins.Networks
}
