package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input"
)

// antispoof implements `weft network antispoof`.
func (p program) antispoof(find func() (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: "antispoof NETWORK on|off", Short: "Turn the check of containers' source addresses on or off", Args: argCount(2, 2),
		RunE: func(c *cobra.Command, words []string) error {
			on, ok := input.Bool(words[1])
			if !ok {
				return usageErrorf("%s: write on or off", words[1])
			}
			socket, n, err := p.findNetwork(c.Context(), find, words[0])
			if err != nil {
				return err
			}
			req := daemon.AntispoofRequest{Network: n.ID, On: on}
			if err := admin.Post(c.Context(), socket, admin.PathAntispoof, req, new(struct{})); err != nil {
				return err
			}
			from := map[bool]string{true: "only from their own addresses", false: "from any address"}[req.On]
			_, err = fmt.Fprintf(p.out, "containers on %s send %s\n", hoststatus.Title(n), from)
			return err
		},
	}
}
