package main

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// dryRunFlag adds --dry-run to a command. Call the result for the runner of the command's steps.
func (p program) dryRunFlag(c *cobra.Command) func() steps.Runner {
	dryRun := c.Flags().Bool("dry-run", false, "show the commands, and change nothing")
	return func() steps.Runner { return p.stepRunner(*dryRun) }
}

// stepRunner returns the runner of a command's steps.
func (p program) stepRunner(dryRun bool) steps.Runner {
	p.allowUndo()
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // A lost terminal or pipe must not stop a change halfway.
	return steps.Runner{Out: p.out, DryRun: dryRun}
}

// outlastInterrupts answers each Ctrl-C with a line, until release is called. The first still cancels the command's
// context, but a second does not end the process.
func (p program) outlastInterrupts() (release func()) {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, syscall.SIGINT)
	go func() {
		for range interrupts {
			_, _ = fmt.Fprintln(p.err, "\nweft: undoing what is unfinished, so that the containers come back; wait, or kill weft and repeat the command")
		}
	}()
	return func() {
		signal.Stop(interrupts)
		close(interrupts)
	}
}

// sudo returns what this user types before a command that needs root. A host where root logs in may lack sudo.
func (p program) sudo() string {
	if p.superuser && p.env("SUDO_USER") == "" {
		return ""
	}
	return "sudo "
}
