package engine

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/weftnet/weft/internal/listing"
)

// Names finds the names of this host's containers. It caches the aliases of running containers, which take one
// request each. It is safe for concurrent use.
type Names struct {
	Socket string

	mu      sync.Mutex
	aliases map[string]map[string][]string // aliases is keyed by network, then by endpoint ID plus container name.
}

// On returns the running containers on a network.
func (n *Names) On(ctx context.Context, network string) (list []listing.Container, err error) {
	e := open(n.Socket)
	defer e.client.CloseIdleConnections()
	running, err := getList[containerSummary](ctx, e, "/containers/json?filters="+url.QueryEscape(`{"network":["`+network+`"]}`))
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	before := n.aliases[network]
	n.mu.Unlock()
	now := map[string][]string{}
	for _, c := range running {
		for title, s := range c.NetworkSettings.Networks {
			if s.Network != network || s.ID == "" {
				continue
			}
			key := s.ID + ownName(c.Names) // The key includes the name, because docker rename changes DNSNames.
			aliases, known := before[key]
			if !known {
				var whole struct{ NetworkSettings networkSettings } // A Container would also hold the labels and the environment.
				if err := e.get(ctx, "/containers/"+url.PathEscape(c.ID)+"/json", &whole); err != nil {
					continue // Either the container has exited, or the next call fetches its aliases.
				}
				s := whole.NetworkSettings.Networks[title]
				aliases = slices.Concat(s.Aliases, s.DNSNames)
			}
			now[key] = aliases
			short := c.ID[:min(len(c.ID), 12)] // Docker lists the short ID among the aliases, but it is of no use to people.
			names := append([]string{ownName(c.Names)}, aliases...)
			names = slices.DeleteFunc(names, func(a string) bool { return a == "" || a == short })
			list = append(list, listing.Container{ID: c.ID, Endpoint: s.ID, Network: title, Names: names, Health: parseHealth(c.Status)})
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.aliases == nil {
		n.aliases = map[string]map[string][]string{}
	}
	n.aliases[network] = now
	if len(now) == 0 {
		delete(n.aliases, network)
	}
	return list, nil
}

// parseHealth reads a container's health from its status, such as "Up 2 minutes (healthy)". Before version 29, the engine's
// list has it nowhere else.
//
// Upstream: Docker 28.5.2: container/view.go, transform.
func parseHealth(status string) listing.Health {
	switch {
	case strings.HasSuffix(status, "(unhealthy)"), strings.HasSuffix(status, "(Paused)"):
		return listing.Unhealthy
	case strings.HasSuffix(status, "(health: starting)"), !strings.HasPrefix(status, "Up"):
		return listing.Starting
	}
	return listing.Healthy
}

// ownName returns a container's own name, or "". Names with a second slash are the aliases of legacy container links.
func ownName(names []string) string {
	for _, n := range names {
		if n = strings.TrimPrefix(n, "/"); !strings.Contains(n, "/") {
			return n
		}
	}
	return ""
}
