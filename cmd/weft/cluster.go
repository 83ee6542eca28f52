package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/join"
	"github.com/weftnet/weft/internal/admin"
)

// cluster implements `weft cluster`.
func (p program) cluster() *cobra.Command {
	var find, findLocal func() (string, error)
	forget := &cobra.Command{Use: "forget HOST", Short: "Forget a host that will not return", Args: argCount(1, 1)}
	forget.RunE = func(c *cobra.Command, words []string) error {
		return p.postAndPrint(c.Context(), find, admin.PathForget, words[0])
	}
	token := &cobra.Command{Use: "token", Short: "Print the token with which another host joins this one", Args: argCount(0, 0)}
	token.RunE = func(c *cobra.Command, _ []string) error { return p.printJoinToken(c.Context(), findLocal) }
	newID := &cobra.Command{Use: "new-id", Short: "Take a new ID at the plugin's next start, if this host is a copy of another", Args: argCount(0, 0)}
	newID.RunE = func(c *cobra.Command, _ []string) error {
		return p.postAndPrint(c.Context(), find, admin.PathNewID, struct{}{})
	}
	leave := &cobra.Command{Use: "leave", Short: "Take this host out of its cluster", Long: clusterLeaveHelp, Args: argCount(0, 0)}
	leave.RunE = func(c *cobra.Command, _ []string) error { return p.leaveCluster(c.Context(), findLocal) }
	c := commandGroup("cluster", "Join or leave a cluster, list its containers, or forget a host", token, leave, forget, newID)
	findAll := p.socketsFlags(c, c.PersistentFlags())
	find = p.oneSocket(c, findAll)
	findLocal = p.oneSocket(c, preferLocal(findAll))
	c.AddCommand(p.clusterJoin(findLocal), p.clusterPS(findLocal))
	return c
}

// printJoinToken prints the token to standard output, and advice to standard error.
func (p program) printJoinToken(ctx context.Context, find func() (string, error)) error {
	var line string
	if err := p.post(ctx, find, admin.PathToken, struct{}{}, &line); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(p.out, line); err != nil {
		return err
	}
	if token, err := join.ParseToken([]byte(line)); err == nil {
		p.printFirewallHint(ctx, token)
	}
	_, _ = fmt.Fprintln(p.err, "The whole line JOIN=... is the token. Keep it secret. On the other host, type: "+p.sudo()+"weft cluster join TOKEN")
	return nil
}
