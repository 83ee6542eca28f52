package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/terminal"
)

// clusterPS implements `weft cluster ps`.
func (p program) clusterPS(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "ps", Short: "List the containers of all hosts", Args: argCount(0, 0),
		Long: `List the running containers of all hosts on this host's overlay networks, with a
row for each address. Other hosts send names only on networks with dns=true.`,
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		networks, err := p.policies(c.Context(), find)
		if err != nil {
			return err
		}
		rows, unnamed := clusterRows(onlyOverlays(networks))
		if err := p.printTable(rows); err != nil {
			return err
		}
		for _, network := range unnamed {
			_, _ = fmt.Fprintf(p.err, "note: other hosts send names only with dns=true; on each host: weft network update %s -o dns=true\n", network)
		}
		return nil
	}
	return c
}

// clusterRows returns the table of `weft cluster ps`. unnamed has the networks on which another host has sent no name
// for a container.
func clusterRows(networks []matrix.Network) (rows [][]string, unnamed []string) {
	rows = [][]string{{"NAME", "HOST", "NETWORK", "ADDRESS"}}
	for _, n := range networks {
		network := cmp.Or(terminal.Word(n.Name), terminal.Short(n.ID))
		for _, m := range n.Members {
			if m.IsHost {
				continue
			}
			name := terminal.Word(cmp.Or(m.Names...))
			if name == "" && m.Endpoint == "" {
				unnamed = append(unnamed, network)
			}
			for _, a := range m.Addrs {
				rows = append(rows, []string{terminal.OrDash(name), hostLabel(m), network, a.WithZone("").String()})
			}
		}
	}
	slices.SortFunc(rows[1:], slices.Compare)
	return rows, slices.Compact(unnamed)
}

// hostLabel says where a container runs.
func hostLabel(m matrix.Member) string {
	switch {
	case m.Endpoint != "":
		return "this host"
	case m.Unreachable:
		return terminal.Word(m.Host) + " (unreachable)"
	}
	return terminal.Word(m.Host)
}

// fetchPolicies returns a plugin's networks with their policies and containers, on overlays those of all hosts.
func fetchPolicies(ctx context.Context, socket string) (networks []matrix.Network, err error) {
	err = admin.Post(ctx, socket, admin.PathPolicy, daemon.PolicyRequest{}, &networks)
	return networks, err
}

func onlyOverlays(networks []matrix.Network) []matrix.Network {
	return slices.DeleteFunc(networks, func(n matrix.Network) bool { return n.VNI == 0 })
}
