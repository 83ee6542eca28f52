package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/overview"
)

// antispoofRequest is the request of `weft network antispoof`.
type antispoofRequest struct {
	Network string
	On      bool
}

// antispoof implements `weft network antispoof`.
func (p program) antispoof(find func() (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: "antispoof NETWORK on|off", Short: "Let a network's containers send only from their own addresses, or from any", Args: argCount(2, 2),
		RunE: func(c *cobra.Command, words []string) error {
			if words[1] != "on" && words[1] != "off" {
				return usageErrorf("%s: write on or off", words[1])
			}
			socket, n, err := p.findNetwork(c.Context(), find, words[0])
			if err != nil {
				return err
			}
			req := antispoofRequest{n.ID, words[1] == "on"}
			if err := admin.Post(c.Context(), socket, admin.PathAntispoof, req, new(struct{})); err != nil {
				return err
			}
			from := map[bool]string{true: "only from their own addresses", false: "from any address"}[req.On]
			_, err = fmt.Fprintf(p.out, "containers on %s send %s\n", overview.Title(n), from)
			return err
		},
	}
}

// antispoof handles `weft network antispoof`.
func (p *components) antispoof(ctx context.Context, req antispoofRequest) (any, error) {
	return struct{}{}, p.driver.SetAntispoof(ctx, req.Network, req.On)
}
