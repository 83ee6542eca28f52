package main

import (
	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
)

// serve implements `weft serve`.
func (p program) serve() *cobra.Command {
	process := daemon.Process{
		Version: version, Commit: commit, Root: p.root, Env: p.env,
		Out: p.dataOut(), Err: layout.Verbatim(p.err), Exit: p.exit, DropPrivileges: p.drop,
	}
	c := &cobra.Command{Use: "serve", Short: "Run the plugin", Args: argCount(0, 0)}
	settings := daemon.NewSettings(process, c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		return daemon.Run(c.Context(), process, *settings)
	}
	return c
}
