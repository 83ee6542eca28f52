package main

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/admin"
)

// expose implements `weft expose`.
func (p program) expose() *cobra.Command {
	c := &cobra.Command{
		Use: "expose NETWORK ADDRESS...", Short: "Give this host an address on an overlay network",
		Long: `Give this host an address on an overlay network, one of each family at most. Containers of all hosts reach
it there, and it reaches them. It keeps the address until the network is removed, or until you run this command
with --remove.`,
		Example: "  weft expose blue 10.168.137.1\n  weft expose blue --remove", Args: argCount(1, 3),
	}
	remove := c.Flags().Bool("remove", false, "remove the host's addresses from the network")
	find := p.socketFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		if *remove == (len(words) > 1) {
			return usageErrorf("expose takes an address, or --remove; write weft expose %s 10.168.137.1", words[0])
		}
		req := daemon.ExposeRequest{}
		for _, w := range words[1:] {
			a, err := parseAddress(w)
			if err != nil {
				return err
			}
			req.Addrs = append(req.Addrs, a)
		}
		socket, n, err := p.findNetwork(c.Context(), find, words[0])
		if err != nil {
			return err
		}
		req.Network = n.ID
		if err := admin.Post(c.Context(), socket, admin.PathExpose, req, new(struct{})); err != nil {
			return p.adviseFor(socket, err)
		}
		done := "this host has no address on " + hoststatus.Title(n) + " any more"
		if !*remove {
			done = fmt.Sprintf("this host has %s on %s", strings.Join(words[1:], " and "), hoststatus.Title(n))
		}
		_, err = fmt.Fprintln(p.out, done)
		return err
	}
	return c
}

// parseAddress reads an address with or without a mask.
func parseAddress(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return p, usageErrorf("%s: not an address; write it as 10.168.137.1", text)
	}
	return p, nil
}
