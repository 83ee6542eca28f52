package main

import (
	"cmp"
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
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/terminal"
)

func (p program) migrate() *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Move a Compose project or a network from Docker's drivers to weft, or back",
		Long: `Moves the bridge and macvlan networks of the Compose project in this directory to weft. It writes
compose.override.yaml, restarts the containers after asking, and checks the names, TCP ports and
health checks that worked before. If one fails, it goes back. If the command is killed, repeat it.

The containers keep their files, logs and volumes. Stopped services stay stopped, and no job runs.

With --in-place, weft shows a diff and writes the lines into your own Compose file instead. Prefer
that: docker compose -f skips an override. Without it, your Compose files do not change. If you have
an override already, weft writes compose.weft.yaml, and adds a line with COMPOSE_FILE to .env.

With --network, weft moves one bridge, macvlan or ipvlan network that no project owns, such as an
external one. It edits no file. -o gives the network further options.`,
		Example: `  sudo weft migrate --in-place
  sudo weft migrate -f prod.yaml -p shop --yes
  sudo weft migrate --network proxy
  sudo weft migrate --network lan -o host_access=true
  sudo weft migrate --undo`,
		Args: noMigrateArgs,
	}
	o := project.Options{Env: p.env}
	flags := c.Flags()
	projectFlags(flags, &o)
	undo := flags.Bool("undo", false, "go back to Docker's drivers, and remove weft's lines or override")
	flags.BoolVar(&o.InPlace, "in-place", false, "edit the project's own Compose file instead of writing an override")
	networks := flags.StringArray("network", nil, "move the network with this `name` instead of a project")
	options := flags.StringArrayP("opt", "o", nil, "with --network: set an option of the network, `KEY=VALUE`")
	egress := flags.String("egress", "", "`who` publishes ports: engine or driver; by default, driver unless a proxy needs engine")
	yes := flags.BoolP("yes", "y", false, "restart the containers without asking")
	pluginName := p.localPluginFlag(c)
	wait := waitFlag(flags, defaultMoveWait, "how long names and ports may take to work again")
	newRunner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if err := checkNetworkFlag(c, *networks); err != nil {
			return err
		}
		changes, err := parseMoveOptions(c, *options, *undo)
		if err != nil {
			return err
		}
		o.Egress = input.Keyword(*egress)
		if !slices.Contains([]string{"", "engine", "driver"}, o.Egress) {
			return usageErrorf("--egress %s: unknown; choose engine or driver", *egress)
		}
		if *undo && o.Egress != "" {
			p.printNote("--egress has no effect with --undo.")
		}
		o.DryRun = flags.Lookup("dry-run").Value.String() == "true"
		if *wait <= 0 {
			return usageErrorf("--wait %v: too short; write a time such as 5m", *wait)
		}
		if o.Options, err = p.moveOptions(*wait); err != nil {
			return err
		}
		o.Undo = *undo
		if flags.Changed("plugin") {
			o.Plugin = flags.Lookup("plugin").Value.String()
		}
		var driver networkDriver
		if !*undo {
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
		if len(*networks) == 0 {
			return p.migrateProject(c.Context(), o, newRunner(), *yes)
		}
		o.Socket = driver.socket
		r := move.NetworkRequest{Network: (*networks)[0], Driver: cmp.Or(o.Driver, o.Plugin, create.DefaultPlugin), Egress: o.Egress, Changes: changes}
		return p.migrateNetwork(c.Context(), o.Options, r, newRunner(), *yes)
	}
	return c
}

// defaultMoveWait is how long names and ports may take to work again after a move.
const defaultMoveWait = 2 * time.Minute

// moveOptions describes this host for a command that moves containers.
func (p program) moveOptions(wait time.Duration) (o move.Options, err error) {
	o = move.Options{Sudo: p.sudo(), UpCommand: project.UpCommand, Wait: wait, Superuser: p.superuser, Endpoints: p.allEndpoints}
	o.Docker, err = p.dockerClient()
	return o, err
}

// migrateProject shows the plan, asks, and runs it.
func (p program) migrateProject(ctx context.Context, o project.Options, runner steps.Runner, yes bool) error {
	plan, err := project.NewPlan(ctx, o)
	if layout, ok := errors.AsType[project.LayoutError](err); ok {
		p.printMigration(layout.ByHand)
	}
	if err != nil {
		return err
	}
	defer plan.Close()
	p.printMigration(plan.Describe())
	if err := p.confirmPaths(ctx, plan, yes, runner.DryRun); err != nil {
		return err
	}
	if (plan.Restarts() || plan.Edits()) && !yes && !runner.DryRun {
		if err := p.confirmMigration(ctx, plan); err != nil {
			return err
		}
	}
	if !o.Undo && !runner.DryRun {
		recordMigration(ctx, o.Docker, plan, o.Driver)
	}
	release := p.outlastInterrupts()
	defer release()
	report, err := plan.Run(ctx, runner)
	p.printMigration(report)
	return err
}

// pathChanger is a plan that may change who reaches whom.
type pathChanger interface {
	Grants() []compare.Grant
	NeedsConsent() bool
}

// confirmPaths returns nil if a plan changes no path, or if the user agrees at a terminal.
func (p program) confirmPaths(ctx context.Context, plan pathChanger, yes, dryRun bool) error {
	if !dryRun {
		if err := p.confirmGrants(ctx, plan.Grants(), yes); err != nil {
			return err
		}
	}
	if !plan.NeedsConsent() {
		return nil
	}
	return p.confirmPathChanges(ctx, yes, dryRun)
}

// projectFlags adds the flags by which Compose selects a project.
func projectFlags(flags *pflag.FlagSet, o *project.Options) {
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

// recordMigration tells weft uninstall of a project. That takes a managed plugin, which the move does not need.
func recordMigration(ctx context.Context, client docker.Client, plan *project.Plan, driver string) {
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
func (p program) confirmMigration(ctx context.Context, plan *project.Plan) error {
	if plan.Restarts() {
		return p.confirmAction(ctx, "Move the project?", "move the project")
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
