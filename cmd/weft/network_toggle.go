package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input"
)

// networkToggle is a setting of an existing network that a command turns on or off.
type networkToggle struct {
	name, short string
	path        string // the route of the admin API
	request     func(networkID string, on bool) any
	// whenOn and whenOff complete the sentence "containers on NETWORK …".
	whenOn, whenOff string
}

// toggleCommand implements `weft network NAME NETWORK on|off`.
func (p program) toggleCommand(find func() (string, error), toggle networkToggle) *cobra.Command {
	return &cobra.Command{
		Use: toggle.name + " NETWORK on|off", Short: toggle.short, Args: argCount(2, 2),
		RunE: func(c *cobra.Command, words []string) error {
			on, ok := input.Bool(words[1])
			if !ok {
				return usageErrorf("%s: write on or off", words[1])
			}
			socket, n, err := p.findNetwork(c.Context(), find, words[0])
			if err != nil {
				return err
			}
			if err := admin.Post(c.Context(), socket, toggle.path, toggle.request(n.ID, on), new(struct{})); err != nil {
				return p.adviseFor(socket, err)
			}
			effect := toggle.whenOff
			if on {
				effect = toggle.whenOn
			}
			_, err = fmt.Fprintf(p.out, "containers on %s %s\n", hoststatus.Title(n), effect)
			return err
		},
	}
}
