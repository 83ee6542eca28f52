package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/terminal"
)

// engineNameTimeout is how long a command waits for names that it only prints. Without them, it prints IDs.
const engineNameTimeout = 5 * time.Second

// engineNames queries Docker for the names of networks and containers. The maps are keyed by network ID and by endpoint
// ID. For needed and the error, see askForNames.
func (p program) engineNames(ctx context.Context, needed bool) (networks, containers map[string]string, err error) {
	inventory, err := p.engineInventory(ctx, needed)
	return inventory.Networks, inventory.ContainerNames(), err
}

// engineInventory is like engineNames, with all that Docker lists.
func (p program) engineInventory(ctx context.Context, needed bool) (inventory listing.Inventory, err error) {
	err = p.askForNames(ctx, needed, func(ctx context.Context, client docker.Client) (err error) {
		inventory, err = client.Inventory(ctx, true)
		return err
	})
	return inventory, err
}

// networkNames is like engineNames, but does not list the containers, which takes most of the time.
func (p program) networkNames(ctx context.Context, needed bool) (names map[string]string, err error) {
	err = p.askForNames(ctx, needed, func(ctx context.Context, client docker.Client) (err error) {
		names, err = client.NetworkNames(ctx)
		return err
	})
	return names, err
}

// containerNamesOn is like engineNames, for only the containers on the network with an ID, or with "" on any.
func (p program) containerNamesOn(ctx context.Context, needed bool, network string) (map[string]string, error) {
	var filter engine.Filter
	if network != "" {
		filter = engine.Filter{"network": {network}}
	}
	var containers []listing.Summary
	err := p.askForNames(ctx, needed, func(ctx context.Context, client docker.Client) (err error) {
		containers, err = client.Summaries(ctx, true, filter)
		return err
	})
	return listing.Inventory{Containers: containers}.ContainerNames(), err
}

// askForNames runs a query, and ignores its failure, since commands also work while Docker does not run. needed means
// that the command looks something up by name: it then waits longer for a slow Docker, and fails if that is in vain.
func (p program) askForNames(ctx context.Context, needed bool, query func(context.Context, docker.Client) error) error {
	limit := engineNameTimeout
	if needed {
		limit = engine.CommandTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.nameTimeout, limit))
	defer cancel()
	client, err := p.dockerClient()
	if err == nil {
		err = query(ctx, client)
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return steps.Interrupted(ctx)
	}
	if errors.Is(err, engine.ErrSlow) {
		if needed {
			return err
		}
		_, _ = fmt.Fprintln(p.err, "note: Docker is slow or hangs, so IDs take the place of names")
	}
	return nil
}

// networkWord returns the word by which commands find a network. That is its ID if its name would need quotes, because
// engineNames has no such names.
func (p program) networkWord(ctx context.Context, word string) string {
	if terminal.IsShellSafe(word) {
		return word
	}
	return cmp.Or(p.engineNetwork(ctx, word).ID, word)
}

// engineNetwork returns Docker's network with a name, or the zero value.
func (p program) engineNetwork(ctx context.Context, name string) (n engine.Network) {
	e, err := p.queryNetworks(ctx)
	if err != nil {
		return n // The command's own query reports that.
	}
	if at := slices.IndexFunc(e.Networks, func(n engine.Network) bool { return n.HasName(name) }); at >= 0 {
		return e.Networks[at]
	}
	return n
}

// needsNames reports whether one of the words may be a name, rather than one of the IDs. A short word such as db can be
// both a name and the beginning of another network's ID.
func needsNames(words, ids []string) bool {
	for _, word := range words {
		isID := func(id string) bool { return strings.HasPrefix(id, word) && len(word) >= len(terminal.Short(id)) }
		if !slices.ContainsFunc(ids, isID) {
			return true
		}
	}
	return false
}
