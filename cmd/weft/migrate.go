package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/migrate"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/terminal"
)

func (p program) migrate() *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Move a Compose project or a network from Docker's drivers to weft, or back",
		Long: `Moves the bridge and macvlan networks of the Compose project in this directory to weft. It writes
compose.override.yaml, recreates the containers after asking, and checks the names, TCP ports and
health checks that worked before. If one fails, it goes back. If the command is killed, repeat it.

Volumes stay, anonymous ones too. Files outside volumes are lost. Stopped services stay stopped.

With --in-place, weft shows a diff and writes the lines into your own Compose file instead. Prefer
that: docker compose -f skips an override. Without it, your Compose files do not change. If you have
an override already, weft writes compose.weft.yaml, and adds a line with COMPOSE_FILE to .env.

With --network, weft moves one bridge, macvlan or ipvlan network that no project owns, such as an
external one. It restarts the network's containers, recreates none, and edits no file. -o gives
the network further options.`,
		Example: `  sudo weft migrate --in-place
  sudo weft migrate -f prod.yaml -p shop --yes
  sudo weft migrate --network proxy
  sudo weft migrate --network lan -o host_access=true
  sudo weft migrate --undo`,
		Args: noMigrateArgs,
	}
	o := migrate.Options{Env: p.env, Superuser: p.superuser}
	flags := c.Flags()
	projectFlags(flags, &o)
	flags.BoolVar(&o.Undo, "undo", false, "go back to Docker's drivers, and remove weft's lines or override")
	flags.BoolVar(&o.InPlace, "in-place", false, "edit the project's own Compose file instead of writing an override")
	networks := flags.StringArray("network", nil, "move the network with this `name` instead of a project")
	options := flags.StringArrayP("opt", "o", nil, "with --network: set an option of the network, `KEY=VALUE`")
	egress := flags.String("egress", "", "`who` publishes ports: engine (default with Traefik or nginx-proxy) or driver")
	yes := flags.BoolP("yes", "y", false, "recreate or restart the containers without asking")
	pluginName := p.localPluginFlag(c)
	wait := waitFlag(flags, 2*time.Minute, "how long names and ports may take to work again")
	newRunner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if err := checkNetworkFlag(c, *networks); err != nil {
			return err
		}
		changes, err := parseMoveOptions(c, *options, o.Undo)
		if err != nil {
			return err
		}
		o.Wait, o.Egress = *wait, input.Keyword(*egress)
		if !slices.Contains([]string{"", "engine", "driver"}, o.Egress) {
			return usageErrorf("--egress %s: unknown; choose engine or driver", *egress)
		}
		if o.Undo && o.Egress != "" {
			p.printNote("--egress has no effect with --undo.")
		}
		o.Sudo = p.sudo()
		o.DryRun = flags.Lookup("dry-run").Value.String() == "true"
		if o.Wait <= 0 {
			return usageErrorf("--wait %v: too short; write a time such as 5m", o.Wait)
		}
		if o.Docker, err = p.dockerClient(); err != nil {
			return err
		}
		if flags.Changed("plugin") {
			o.Plugin = flags.Lookup("plugin").Value.String()
		}
		var driver networkDriver
		if !o.Undo {
			name, err := pluginName()
			if err != nil {
				return err
			}
			if driver, err = p.migrationDriver(c.Context(), name); err != nil {
				return err
			}
		}
		o.Driver = driver.name
		o.Engine, o.EngineErr = o.Docker.ReadConfig(c.Context())
		o.Endpoints = p.allEndpoints
		if len(*networks) > 0 {
			r := moveRequest{network: (*networks)[0], changes: changes, yes: *yes, socket: driver.socket}
			return p.migrateNetwork(c.Context(), r, o, newRunner())
		}
		plan, err := migrate.NewPlan(c.Context(), o)
		if layout, ok := errors.AsType[migrate.LayoutError](err); ok {
			p.printMigration(layout.ByHand)
		}
		if err != nil {
			return err
		}
		defer plan.Close()
		p.printMigration(plan.Describe())
		runner := newRunner()
		if !runner.DryRun {
			if err := p.confirmGrants(c.Context(), plan.Grants(), *yes); err != nil {
				return err
			}
		}
		if plan.NeedsConsent() {
			if err := p.confirmPathChanges(c.Context(), *yes, runner.DryRun); err != nil {
				return err
			}
		}
		if (plan.Recreates() || plan.Edits()) && !*yes && !runner.DryRun {
			if err := p.confirmMigration(c.Context(), plan); err != nil {
				return err
			}
		}
		report, err := plan.Run(c.Context(), runner)
		p.printMigration(report)
		if !runner.DryRun {
			p.printMigration(plan.LostRoutes(context.WithoutCancel(c.Context())))
		}
		if err == nil && !o.Undo && !runner.DryRun {
			recordMigration(c.Context(), o.Docker, plan, o.Driver)
		}
		return err
	}
	return c
}

// projectFlags adds the flags by which Compose selects a project.
func projectFlags(flags *pflag.FlagSet, o *migrate.Options) {
	flags.StringArrayVarP(&o.Files, "file", "f", nil, "a Compose `file` of the project, as for docker compose")
	flags.StringVarP(&o.Project, "project-name", "p", "", "the project's `name`, as for docker compose")
	flags.StringVar(&o.ProjectDir, "project-directory", "", "the project's `directory`, as for docker compose")
	flags.StringArrayVar(&o.EnvFiles, "env-file", nil, "a `file` with variables, as for docker compose")
}

// noMigrateArgs refuses arguments, which are most likely Compose files or networks.
func noMigrateArgs(c *cobra.Command, words []string) error {
	if err := argCount(0, 0)(c, words); err != nil {
		return fmt.Errorf("%w, with -f before each Compose file, or --network before one network", err)
	}
	return nil
}

// migrationDriver returns an enabled plugin, or weft as a service.
func (p program) migrationDriver(ctx context.Context, name string) (networkDriver, error) {
	findService := func() (string, error) {
		_, err := os.Stat(p.hostPath(filepath.Join(filepath.Dir(daemon.DefaultSocket), name+".sock")))
		return p.serviceAdminSocket(ctx), err
	}
	return p.findDriver(ctx, name, findService, false)
}

// serviceAdminSocket returns the admin socket of weft as a service, or "" if the host has several or none.
func (p program) serviceAdminSocket(ctx context.Context) string {
	sockets, _ := p.findSockets(ctx, "") // Without the socket, a move only lacks the plugin's check.
	sockets = slices.DeleteFunc(sockets, isManagedSocket)
	if len(sockets) != 1 {
		return ""
	}
	return sockets[0]
}

// recordMigration tells weft uninstall of a project. That takes root and a managed plugin, and the move needs neither.
func recordMigration(ctx context.Context, client docker.Client, plan *migrate.Plan, driver string) {
	if plugin, err := client.Manage(ctx, driver); err == nil {
		_ = plan.Record(pluginStateDir(plugin))
	}
}

// allEndpoints returns the endpoints of all plugins of the host.
func (p program) allEndpoints(ctx context.Context) ([]status.Endpoint, error) {
	plugins, err := p.fetchNetworks(ctx, func() ([]string, error) { return p.findSockets(ctx, "") })
	return plugins.Endpoints, err
}

// confirmPathChanges returns nil if the user agrees at a terminal. --yes does not stand for that answer.
// A dry run only says so.
func (p program) confirmPathChanges(ctx context.Context, yes, dryRun bool) error {
	const advice = `see to the lines with "Opens:", "Closes:" or "Unchecked:"`
	if dryRun {
		p.printMigration([]string{"Without --dry-run, --yes would refuse: " + advice + ", or agree at a terminal."})
		return nil
	}
	if yes || !isTerminal(p.in) {
		return errors.New("the move may change who reaches whom, so nothing was changed; " + advice + ", or agree at a terminal, without --yes")
	}
	if p.confirm(ctx, "Change the paths as listed above?") {
		return nil
	}
	return errors.New("nothing was changed; " + advice + ", and repeat this command")
}

// printMigration ignores errors, because a lost terminal does not undo a migration.
func (p program) printMigration(lines []string) {
	for _, line := range lines {
		_, _ = fmt.Fprintln(p.out, terminal.Printable(line))
	}
}

// confirmMigration returns nil if the user agrees at a terminal.
func (p program) confirmMigration(ctx context.Context, plan *migrate.Plan) error {
	if plan.Recreates() {
		return p.confirmAction(ctx, "Recreate the containers?", "recreate the containers")
	}
	return p.confirmAction(ctx, "Make these changes?", "make these changes")
}

// confirmAction asks at a terminal. Its errors name the action.
func (p program) confirmAction(ctx context.Context, question, action string) error {
	if !isTerminal(p.in) {
		return errors.New("no terminal to ask at, so nothing was changed; add --yes to " + action)
	}
	if p.confirm(ctx, question) {
		return nil
	}
	return errors.New("nothing was changed; answer y, or add --yes, to " + action)
}
