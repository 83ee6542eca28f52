package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/manage/pin"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/ipam"
)

// addressPin implements `weft address pin`.
func (p program) addressPin(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use:   "pin CONTAINER…|--network NAME",
		Short: "Make containers keep their addresses before Docker 29",
		Long: `Makes Docker remember the addresses that running containers have now, as if you had chosen them
with --ip. Each container restarts once. A Compose service also gets ipv4_address in its file.
The network needs a --subnet. To check that, even a dry run creates and removes a container, which
never starts. If the command is killed, repeat it.

From Docker 29 on, containers keep their addresses without this command.`,
		Example: `  sudo weft address pin pihole
  sudo weft address pin --network lan --yes
  sudo weft address pin --undo pihole`,
	}
	var o pin.Options
	c.Flags().StringVar(&o.Network, "network", "", "only the network with this `name`; without containers, all that are on it")
	c.Flags().BoolVar(&o.Undo, "undo", false, "let weft choose the addresses again")
	yes := c.Flags().BoolP("yes", "y", false, "restart the containers without asking")
	newRunner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, words []string) error {
		if len(words) == 0 && o.Network == "" {
			return usageErrorf("pin takes containers, or --network NAME")
		}
		o.Containers = words
		runner := newRunner()
		o.DryRun = runner.DryRun
		for {
			resumed, err := p.pinOnce(c.Context(), find, o, runner, *yes)
			if err != nil || !resumed || runner.DryRun {
				return err
			}
		}
	}
	return c
}

// pinOnce makes a plan and runs it. resumed means that it has only finished the work of a killed command.
func (p program) pinOnce(ctx context.Context, find func() (string, error), o pin.Options, runner steps.Runner, yes bool) (resumed bool, err error) {
	if err := p.readPinHost(ctx, find, &o); err != nil {
		return false, err
	}
	plan, err := pin.NewPlan(ctx, o)
	if err != nil {
		return false, err
	}
	defer plan.Close()
	p.printMigration(plan.Describe())
	if plan.NeedsConsent() && !yes && !runner.DryRun {
		if err := p.confirmAction(ctx, "Make these changes?", "make these changes"); err != nil {
			return false, err
		}
	}
	report, err := plan.Run(ctx, runner)
	p.printMigration(report)
	return plan.Resumed, err
}

// readPinHost adds Docker and the plugin to the options.
func (p program) readPinHost(ctx context.Context, find func() (string, error), o *pin.Options) (err error) {
	if o.Host, err = p.moveOptions(defaultMoveWait); err != nil {
		return err
	}
	if o.Engine, err = o.Host.Docker.Query(ctx); err != nil {
		return err
	}
	socket, err := find()
	if err != nil {
		return err
	}
	h, err := p.fetchRecoveredStatus(ctx, socket)
	if err != nil {
		return err
	}
	if h.Phase != hoststatus.Serving {
		return fmt.Errorf("the plugin does not serve; `%sweft status` says why", o.Host.Sudo)
	}
	o.Networks, o.Pins, o.StateDir = h.Networks, h.Pins, filepath.Dir(socket)
	o.Endpoints = h.Endpoints
	o.LANs = doctor.PinnableLANs(o.Engine, h.Networks)
	o.Host.Send = func(ctx context.Context, order ipam.Order) error {
		return p.adviseFor(socket, admin.Post(ctx, socket, admin.PathAddress, order, new(string)))
	}
	return nil
}
