// Command weft-ipam is an address server for weft. It runs once for a site, and keeps the site's credentials off the
// Docker hosts. README.md is its manual.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/release"
)

// backend is a subcommand. open runs after the flags are parsed, and reads credentials from the environment.
type backend struct {
	command *cobra.Command
	open    func(ctx context.Context, args []string, env func(string) string) (server.Backend, error)
}

// The linker may set version and commit with -X.
var version, commit string

func init() {
	version, commit = release.Identify(version, commit)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	code := run(ctx, os.Args[1:], os.Getenv, os.Stderr)
	stop()
	os.Exit(code)
}

// run returns the exit code: 1 if the server failed, 2 for wrong arguments.
func run(ctx context.Context, args []string, env func(string) string, log io.Writer) int {
	root := &cobra.Command{Use: "weft-ipam", Short: "Give Docker hosts with weft addresses from the site's own system", SilenceErrors: true, SilenceUsage: true}
	root.Version = fmt.Sprintf("%s (commit %s)", version, commit)
	root.DisableSuggestions, root.CompletionOptions.DisableDefaultCmd = true, true
	root.SetVersionTemplate("weft-ipam {{.Version}}\n")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return fmt.Errorf("%w; see %s --help", err, c.CommandPath()) })
	var l listener
	l.flags(root.PersistentFlags())
	code := 2
	for _, b := range []backend{
		fileBackend(),
		infobloxBackend(),
		netboxBackend(),
		neutronBackend(),
	} {
		b.command.RunE = func(_ *cobra.Command, args []string) error {
			if err := l.check(); err != nil {
				return err
			}
			code = 1
			opened, err := b.open(ctx, args, env)
			if err != nil {
				return err
			}
			return l.serve(ctx, opened, log)
		}
		root.AddCommand(b.command)
	}
	root.SetArgs(args)
	if err := root.Execute(); err != nil {
		_, _ = fmt.Fprintln(log, "weft-ipam:", err)
		return code
	}
	return 0
}
