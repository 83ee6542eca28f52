package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// engineNameTimeout is how long a command waits for names that it only prints. Without them, it prints IDs.
const engineNameTimeout = 5 * time.Second

// engineNames queries Docker for the names of networks and containers. The maps are keyed by network ID and by endpoint
// ID, and are empty if Docker does not run. needed means that the command looks something up by name: it then waits
// longer for a slow Docker, and fails if that is in vain.
func (p program) engineNames(ctx context.Context, needed bool) (networks, containers map[string]string, err error) {
	limit := engineNameTimeout
	if needed {
		limit = engine.CommandTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.nameTimeout, limit))
	defer cancel()
	e, err := p.queryEngine(ctx)
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, nil, steps.Interrupted(ctx)
	}
	if errors.Is(err, engine.ErrSlow) {
		if needed {
			return nil, nil, err
		}
		_, _ = fmt.Fprintln(p.err, "note: Docker is slow or hangs, so IDs take the place of names")
	}
	if e == nil {
		return nil, nil, nil
	}
	networks, containers = map[string]string{}, map[string]string{}
	for _, n := range e.Networks {
		networks[n.ID] = n.Name
	}
	for _, c := range e.Containers {
		for _, ep := range c.Endpoints {
			containers[ep.ID] = c.Name
		}
	}
	return networks, containers, nil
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
	e, err := p.queryEngine(ctx)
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
