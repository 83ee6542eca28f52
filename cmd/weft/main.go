package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/terminal"
)

// The linker may set version and commit with -X.
var version, commit string

func init() {
	version, commit = release.Identify(version, commit)
}

// errReported makes a command exit with code 1 after it has printed the problem itself.
var errReported = errors.New("something is wrong")

// errNoSubcommand makes a command group print its help and exit with code 2.
var errNoSubcommand = errors.New("the command is missing")

// usageError is an error about the arguments.
type usageError struct{ error }

// shutdownTimeout limits the shutdown; the engine kills the process after 10 s.
const shutdownTimeout = 9500 * time.Millisecond

func main() {
	runProcess(program{root: "/", env: os.Getenv, manualDir: ownManual()})
}

// runProcess runs the command line of this process with its standard streams and signals, and exits.
func runProcess(p program) {
	p.in, p.out, p.err = os.Stdin, os.Stdout, os.Stderr
	p.superuser = os.Geteuid() == 0
	p.exit = func() { os.Exit(1) }
	p.drop = kernel.DropPrivileges
	p.undoes = new(atomic.Bool)
	ctx, release := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	context.AfterFunc(ctx, func() {
		release() // With the signal handler removed, a second signal ends the process at once.
		time.Sleep(cmp.Or(p.shutdownTimeout, shutdownTimeout))
		if p.undoes.Load() {
			return
		}
		fmt.Fprintln(os.Stderr, "weft: shutdown timed out")
		os.Exit(1)
	})
	os.Exit(run(ctx, os.Args[1:], p))
}

// program is the environment of a command.
type program struct {
	in        io.Reader
	out, err  io.Writer // On a terminal, out and err wrap long lines: see dataOut.
	env       func(string) string
	root      string           // root is "/", or a test's directory: see hostPath.
	manualDir string           // manualDir has docs/ and examples/. It is "" if this host lacks them.
	superuser bool             // superuser is true if the effective user is root.
	exit      func()           // exit ends the process of `weft serve` at once. It may be nil if nothing panics.
	drop      func() error     // drop drops the privileges that `weft serve` does not need. It may be nil.
	now       func() time.Time // now replaces time.Now unless it is nil.
	undoes    *atomic.Bool     // undoes is true if the command must undo its steps after a signal: see allowUndo. It may be nil.

	statusLine *progress.Line // statusLine says what a slow command is doing. It is nil without a terminal.

	// Tests override timeouts with these fields. A zero value selects the default.
	nameTimeout     time.Duration // nameTimeout limits the lookup of plugin, network and container names.
	explainTimeouts explain.Timeouts
	shutdownTimeout time.Duration
}

// allowUndo lifts shutdownTimeout, for a command that must undo its steps after a signal. A second signal still ends
// the process.
func (p program) allowUndo() {
	if p.undoes != nil {
		p.undoes.Store(true)
	}
}

// hostPath returns where one of the host's well-known files is, such as the engine's socket or a default state
// directory. Commands resolve every such path with hostPath, so that tests cannot reach the machine's engine or plugin.
func (p program) hostPath(path string) string { return filepath.Join(p.root, path) }

// dockerClient returns the client of the engine that the user has chosen. Commands reach Docker in no other way.
func (p program) dockerClient() (docker.Client, error) {
	socket, err := engine.Chosen(p.env)
	if err != nil {
		return docker.Client{}, err
	}
	return docker.NewClient(cmp.Or(socket, p.hostPath(engine.Socket))), nil
}

// run runs a command and returns its exit code: 1 if it failed or found a problem, 2 for wrong arguments.
func run(ctx context.Context, args []string, p program) int {
	p = p.withStatusLine()
	p.out, p.err = layout.Wrapping(p.out), layout.Wrapping(p.err)
	root, started := p.commandsFor(args), false //nolint:contextcheck // Subcommands get the context from the root command.
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		started = true
		ctx = p.startStatusLine(ctx, c)
		root.SetContext(ctx)
		c.SetContext(ctx)
		return p.enterRootlessDocker(ctx, c, args)
	}
	root.SetArgs(args)
	root.SetIn(p.in)
	root.SetOut(p.dataOut()) // Cobra prints the scripts for completion there too.
	root.SetErr(p.err)
	if len(args) == 0 {
		root.SetArgs([]string{"help"})
		root.SetOut(p.err)
	}
	defer func() { progress.Stop(ctx) }()
	cmd, err := root.ExecuteContextC(ctx)
	switch {
	case err == nil && len(args) == 0:
		return 2
	case err == nil:
		return 0
	case errors.Is(err, errReported):
		return 1
	case errors.Is(err, errNoSubcommand):
		cmd.SetOut(p.err)
		cmd.HelpFunc()(cmd, nil)
		return 2
	}
	line := strings.NewReplacer("\n\nDid you mean this?\n\t", "; did you mean ", "\n\t", " or ").Replace(strings.TrimSpace(err.Error()))
	line = p.withPagePaths(p.withNames(ctx, withPlainInterrupt(ctx, line)))
	line = p.withComposeFiles(ctx, line)
	_, _ = fmt.Fprintf(p.err, "weft: %s\n", terminal.Printable(line))
	if started && !errors.As(err, new(usageError)) && !errors.As(err, new(explain.QuestionError)) && !errors.As(err, new(settings.InputError)) {
		return 1
	}
	_, _ = fmt.Fprintf(p.err, "`%s -h` lists its arguments.\n", cmd.CommandPath())
	return 2
}

// withPlainInterrupt replaces the first clause of a line if it only tells which call a signal has cancelled. The clauses
// after it stay, and so does one such as "weft is upgraded, but ...", because they say what became of the changes.
func withPlainInterrupt(ctx context.Context, message string) string {
	if !errors.Is(ctx.Err(), context.Canceled) {
		return message
	}
	var lines []string
	for line := range strings.SplitSeq(message, "\n") {
		clauses := strings.Split(line, "; ")
		cancelled := strings.Contains(clauses[0], ctx.Err().Error()) || strings.Contains(clauses[0], context.Cause(ctx).Error())
		if cancelled && !strings.Contains(clauses[0], ", but ") {
			clauses[0] = steps.Interrupted(ctx).Error()
		}
		lines = append(lines, strings.Join(clauses, "; "))
	}
	return strings.Join(slices.Compact(lines), "\n")
}

// These are the groups of commands in the help.
const (
	groupLook   = "look"
	groupChange = "change"
	groupRun    = "run"
)

// topCommand returns the command below the root that c is, or belongs to.
func topCommand(c *cobra.Command) *cobra.Command {
	for c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}
	return c
}

// inspectsOrManages reports whether a command works on the host, unlike serve, help and completion.
func inspectsOrManages(c *cobra.Command) bool {
	group := topCommand(c).GroupID
	return group == groupLook || group == groupChange
}

// commandsFor returns the commands that a command line needs. The plugin would keep the whole tree in memory while it
// runs, so it gets only its own.
func (p program) commandsFor(args []string) *cobra.Command {
	if len(args) == 0 || args[0] != "serve" {
		return p.commands()
	}
	root := p.rootCommand()
	root.AddCommand(p.serve())
	return root
}

// rootCommand returns the command weft without subcommands.
func (p program) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "weft COMMAND",
		Short: "networks and addresses for containers",
		Long: `weft is a Docker plugin that gives containers addresses on the LAN, connects containers on several
hosts, and replaces Docker's bridge networks. This command manages the plugin on this host. It
needs root. It exits with 1 if it failed or found a problem, and with 2 if its arguments are wrong.` + p.manualHelp(),
		SilenceErrors: true, SilenceUsage: true,
	}
	wrapHelp(root)
	addVersionFlag(root)
	root.SetFlagErrorFunc(flagError)
	return root
}

// commands returns the tree of commands.
func (p program) commands() *cobra.Command {
	root := p.rootCommand()
	root.AddGroup(
		&cobra.Group{ID: groupLook, Title: "Inspect:"},
		&cobra.Group{ID: groupChange, Title: "Manage:"},
		&cobra.Group{ID: groupRun, Title: "Run:"},
	)
	for id, list := range map[string][]*cobra.Command{
		groupLook: {p.ps(), p.status(), p.connections(), p.explain(), p.ping(), p.test(), p.doctor(), p.logs(), p.support()},
		groupChange: {
			p.address(), p.network(), p.policy(), p.publish(), p.unpublish(), p.drain(), p.migrate(),
			p.expose(), p.dns(), p.cluster(), p.identity(), p.secret(), p.set(), p.install(), p.upgrade(), p.uninstall(),
		},
		groupRun: {p.serve(), p.version()},
	} {
		for _, c := range list {
			c.GroupID = id
			root.AddCommand(c)
		}
	}
	p.addCompletion(root)
	root.AddCommand(manPages()...)
	root.SetHelpCommandGroupID(groupRun)
	root.SetCompletionCommandGroupID(groupRun)
	return root
}

// argCount returns a validator that accepts from least to most arguments.
func argCount(least, most int) cobra.PositionalArgs {
	return func(c *cobra.Command, words []string) error {
		if n := len(words); n < least || n > most {
			usage := strings.TrimSuffix(c.UseLine(), " [flags]")
			if n == 0 {
				return fmt.Errorf("%s: arguments are missing; write %s", c.Name(), usage)
			}
			return fmt.Errorf("%s %s: wrong number of arguments; write %s", c.Name(), strings.Join(words, " "), usage)
		}
		return nil
	}
}

// usageErrorf returns an error about the arguments.
func usageErrorf(format string, args ...any) error {
	return usageError{fmt.Errorf(format, args...)}
}

// commandGroup returns a command that only has subcommands.
func commandGroup(name, short string, list ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: name + " COMMAND", Short: short, Args: cobra.ArbitraryArgs}
	c.AddCommand(list...)
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return errNoSubcommand
		}
		var names []string
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				names = append(names, sub.Name())
			}
		}
		return usageErrorf("%s %s: unknown; choose from %s", name, args[0], strings.Join(names, ", "))
	}
	return c
}

// versionLine returns the version, commit and platform in one line.
func versionLine() string {
	return fmt.Sprintf("weft %s (commit %s, %s, %s/%s)", version, commit, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// addVersionFlag makes `weft --version` print versionLine in place of the help.
//
// Cobra's own flag would need a template for that line. A program that executes a template can call any method by name,
// so the linker keeps all exported methods: 5 MB more. The build tag grpcnotrace removes the templates of gRPC.
func addVersionFlag(root *cobra.Command) {
	wanted := root.Flags().BoolP("version", "v", false, "version for weft")
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if *wanted {
			_, _ = fmt.Fprintln(c.OutOrStdout(), versionLine())
			return
		}
		help(c, args)
	})
}

func (p program) version() *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "Show the version of this command", Args: argCount(0, 0)}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.RunE = func(*cobra.Command, []string) error {
		if *asJSON {
			return json.NewEncoder(p.dataOut()).Encode(struct{ Version, Commit, Go, Platform string }{
				version, commit, runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH,
			})
		}
		_, err := fmt.Fprintln(p.dataOut(), versionLine())
		return err
	}
	return c
}
