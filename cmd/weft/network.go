package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
)

// dockerNetworkCommands are the subcommands of docker network that weft network lacks.
var dockerNetworkCommands = []string{"connect", "disconnect", "inspect", "list", "ls", "prune", "remove", "rm"}

// network implements `weft network`.
func (p program) network() *cobra.Command {
	var find func() (string, error)
	socket := func() (string, error) { return find() }
	c := commandGroup("network", "Create, change, forget or restore networks", &cobra.Command{
		Use: "forget ID|" + daemon.Unclaimed, Short: "Forget a network that Docker no longer has, or remove leftover interfaces and rules", Args: argCount(1, 1),
		RunE: func(c *cobra.Command, words []string) error {
			return p.postAndPrint(c.Context(), find, admin.PathNetwork, words[0])
		},
	}, p.restore(socket), p.antispoof(socket), p.followRouter(socket), p.networkCreate(socket), p.networkUpdate(socket))
	c.Args = func(_ *cobra.Command, words []string) error {
		if len(words) > 0 && slices.Contains(dockerNetworkCommands, words[0]) {
			return usageErrorf("network %s: Docker does that; type %s", words[0], steps.Line("docker network", words...))
		}
		return nil
	}
	find = p.socketFlags(c, c.PersistentFlags())
	return c
}

// findNetwork returns the plugin's socket and the only network that has word as its name or ID prefix.
func (p program) findNetwork(ctx context.Context, find func() (string, error), word string) (socket string, n status.Network, err error) {
	socket, h, err := p.fetchNamedStatus(ctx, find, word)
	if err != nil {
		return socket, n, err
	}
	if word == "" {
		return socket, n, usageErrorf("the network's name is empty; see weft status networks")
	}
	n, err = onlyNetwork(h.Networks, p.networkWord(ctx, word), networkMatches)
	return socket, n, err
}

// onlyNetwork returns the network in list that matches word, or an error unless there is exactly one.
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
