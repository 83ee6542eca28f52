package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
)

// cluster implements `weft cluster`.
func (p program) cluster() *cobra.Command {
	var find func() (string, error)
	one := func(name, short, path string) *cobra.Command {
		return &cobra.Command{Use: name, Short: short, Args: argCount(0, 0), RunE: func(c *cobra.Command, _ []string) error {
			return p.postAndPrint(c.Context(), find, path, struct{}{})
		}}
	}
	forget := &cobra.Command{Use: "forget HOST", Short: "Forget a host that will not return", Args: argCount(1, 1)}
	forget.RunE = func(c *cobra.Command, words []string) error {
		return p.postAndPrint(c.Context(), find, admin.PathForget, words[0])
	}
	token := one("token", "Print the token with which another host joins this one", admin.PathToken)
	token.PostRun = func(*cobra.Command, []string) {
		_, _ = fmt.Fprintln(p.err, "Keep this token secret. On the other host, type: sudo weft cluster join TOKEN")
	}
	c := commandGroup("cluster", "Join hosts, forget one, or give this one a new ID", token, p.clusterJoin(), forget,
		one("new-id", "Take a new ID at the plugin's next start, if this host is a copy of another", admin.PathNewID))
	find = p.socketFlags(c.PersistentFlags())
	return c
}
