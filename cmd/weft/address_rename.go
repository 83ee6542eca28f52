package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/ipam"
)

// addressRename implements `weft address rename`.
func (p program) addressRename(find func() (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: "rename OLD NEW", Short: "Hand the addresses and published ports of a container name to another", Args: argCount(2, 2),
		RunE: func(c *cobra.Command, words []string) error {
			// docker inspect prints a name with a leading slash.
			o := ipam.Order{Do: c.Name(), Name: strings.TrimPrefix(words[0], "/"), NewName: strings.TrimPrefix(words[1], "/")}
			return p.postAndPrint(c.Context(), find, admin.PathAddress, o)
		},
	}
}
