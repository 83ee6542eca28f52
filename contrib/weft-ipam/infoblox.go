package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/contrib/weft-ipam/infoblox"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

func infobloxBackend() backend {
	var c infoblox.Config
	command := &cobra.Command{
		Use: "infoblox URL", Short: "Keep the plan in an Infoblox grid", Args: cobra.ExactArgs(1),
		Long: "Keep the plan in an Infoblox grid. The credentials are in INFOBLOX_USERNAME and\n" +
			"INFOBLOX_PASSWORD, or in the file that INFOBLOX_PASSWORD_FILE names.",
	}
	command.Flags().StringVar(&c.CAFile, "ca", "", "file with the authority of the grid master's certificate")
	command.Flags().BoolVar(&c.OldCiphers, "old-ciphers", false, "also offer TLS ciphers without forward secrecy")
	command.Flags().StringVar(&c.View, "view", "default", "network view for networks without server.view")
	command.Flags().Var((*containerFlag)(&c.Containers), "container", "network containers for new networks")
	return backend{command: command, open: func(ctx context.Context, args []string, env func(string) string) (_ server.Backend, err error) {
		c.URL = args[0]
		if c.User, err = credential(env, "INFOBLOX_USERNAME"); err != nil {
			return nil, err
		}
		c.ReloadPassword = func() (string, error) { return credential(env, "INFOBLOX_PASSWORD") }
		if c.Password, err = c.ReloadPassword(); err != nil {
			return nil, err
		}
		return infoblox.Open(ctx, c)
	}}
}
