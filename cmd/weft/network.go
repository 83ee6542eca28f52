package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
)

// unclaimed is the argument of `weft network forget` that selects kernel objects without a record.
const unclaimed = "unclaimed"

// network implements `weft network`.
func (p program) network() *cobra.Command {
	var find func() (string, error)
	c := commandGroup("network", "Change a network, forget one that Docker no longer has, or restore those that the plugin has lost", &cobra.Command{
		Use: "forget ID|" + unclaimed, Short: "Forget a network, or all kernel objects that have no record", Args: argCount(1, 1),
		RunE: func(c *cobra.Command, words []string) error {
			return p.postAndPrint(c.Context(), find, admin.PathNetwork, words[0])
		},
	}, p.restore(func() (string, error) { return find() }), p.antispoof(func() (string, error) { return find() }))
	find = p.socketFlags(c.PersistentFlags())
	return c
}

// network handles `weft network forget`.
func (p *components) network(ctx context.Context, what string) (any, error) {
	if what == unclaimed {
		return p.driver.ForgetUnclaimed(ctx)
	}
	var subnets []netip.Prefix
	done, subnets, err := p.driver.Forget(ctx, what)
	if err != nil {
		return nil, err
	}
	for _, s := range subnets {
		stays, err := p.ipam.ForgetPool(ctx, s, p.driver.LinksWith(s))
		switch {
		case err != nil: // the network is gone anyway, so the command cannot be repeated
			done += fmt.Sprintf("; its subnet %s could not be freed yet and is tried again: %v", s, err)
		case stays:
			done += fmt.Sprintf("; the addresses of %s stay taken, because another network has that subnet: `weft address release --stranded` frees those that no container has", s)
		}
	}
	return done, nil
}

// findNetwork finds the plugin, and its only network with that name or ID prefix.
func (p program) findNetwork(ctx context.Context, find func() (string, error), word string) (socket string, n status.Network, err error) {
	socket, h, err := p.fetchNamedStatus(ctx, find)
	if err != nil {
		return socket, n, err
	}
	if word == "" {
		return socket, n, usageErrorf("the network's name is empty; see weft status networks")
	}
	n, err = onlyNetwork(h.Networks, word, networkMatches)
	return socket, n, err
}

// onlyNetwork returns the only network in list that word stands for.
func onlyNetwork[N any](list []N, word string, matches func(N, string) bool) (n N, err error) {
	found := slices.DeleteFunc(slices.Clone(list), func(n N) bool { return !matches(n, word) })
	switch len(found) {
	case 0:
		return n, usageErrorf("%s: no such network; see weft status networks", word)
	case 1:
		return found[0], nil
	default:
		return n, usageErrorf("%s: %d networks have this ID or name; write more of the ID", word, len(found))
	}
}

// networkMatches reports whether word is the network's name or a prefix of its ID.
func networkMatches(n status.Network, word string) bool {
	return n.Name == word || strings.HasPrefix(n.ID, word)
}
