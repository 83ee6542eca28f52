package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/contrib/weft-ipam/netbox"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

func netboxBackend() backend {
	var c netbox.Config
	command := &cobra.Command{
		Use: "netbox URL", Short: "Keep the plan in NetBox", Args: cobra.ExactArgs(1),
		Long: "Keep the plan in NetBox. The API token is in NETBOX_TOKEN, or in the file that\nNETBOX_TOKEN_FILE names.",
	}
	command.Flags().StringVar(&c.CAFile, "ca", "", "file with the authority of NetBox's certificate")
	command.Flags().BoolVar(&c.OldCiphers, "old-ciphers", false, "also offer TLS ciphers without forward secrecy")
	command.Flags().StringVar(&c.VRF, "vrf", "", "VRF for networks without server.vrf (default: the global table)")
	command.Flags().Var((*containerFlag)(&c.Containers), "container", "container prefixes for new networks")
	return backend{command: command, open: func(ctx context.Context, args []string, env func(string) string) (_ server.Backend, err error) {
		c.URL = args[0]
		if c.Token, err = credential(env, "NETBOX_TOKEN"); err != nil {
			return nil, err
		}
		return netbox.Open(ctx, c)
	}}
}
