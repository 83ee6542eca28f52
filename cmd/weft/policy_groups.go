package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// policyGroups implements `weft policy groups`.
func (p program) policyGroups(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "groups", Short: "Give each service of a Compose project a group that rules can name", Args: argCount(0, 0),
		Long: `Give each service of the Compose project in this directory a group, which rules can name. weft shows a diff,
asks, and writes the option group into your Compose file. The containers get their groups when you recreate them.

A group has the name of its service. It begins with the project's name, as in shop_db, if other projects can join the
network: one that is external, has a name, or spans hosts. A service that has a group keeps it.`,
		Example: "  sudo weft policy groups\n  sudo weft policy groups -f prod.yaml -p shop --yes",
	}
	return p.editingProject(c, find, nil)
}

// editingProject completes a command that writes groups into a Compose project. With policies, it also names those.
func (p program) editingProject(c *cobra.Command, find func() (string, error), policies project.Policies) *cobra.Command {
	o := project.Options{Env: p.env, Superuser: p.superuser}
	flags := c.Flags()
	projectFlags(flags, &o)
	yes := flags.BoolP("yes", "y", false, "edit the files without asking")
	pluginName := p.localPluginFlag(c)
	newRunner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		name, err := pluginName()
		if err != nil {
			return err
		}
		socketChosen := flags.Changed("socket") || flags.Changed("state") || flags.Changed("instance")
		driver, err := p.findDriver(c.Context(), name, find, socketChosen)
		if err != nil {
			return err
		}
		o.Driver, o.Sudo = driver.name, p.sudo()
		if o.Docker, err = p.dockerClient(); err != nil {
			return err
		}
		return p.writeGroups(c.Context(), o, policies, newRunner(), *yes)
	}
	return c
}

func (p program) writeGroups(ctx context.Context, o project.Options, policies project.Policies, runner steps.Runner, yes bool) error {
	plan, err := project.NewGroupPlan(ctx, o, policies)
	if layout, ok := errors.AsType[project.LayoutError](err); ok {
		p.printMigration(layout.ByHand)
	}
	if err != nil {
		return err
	}
	p.printMigration(plan.Describe())
	if plan.Edits() && !yes && !runner.DryRun {
		if err := p.confirmAction(ctx, "Make these changes?", "make these changes"); err != nil {
			return err
		}
	}
	if err := runner.Run(ctx, plan.Steps()...); err != nil || runner.DryRun {
		return err
	}
	p.printMigration(plan.Next())
	return nil
}
