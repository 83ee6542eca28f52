package engine

import (
	"cmp"
	"slices"

	"github.com/weftnet/weft/internal/terminal"
)

// Docker allows any name for a network, and names appear in suggested commands. So a snapshot has the short ID in place
// of a name that would need quotes.

// shellSafeName returns a network's name, or its short ID if the name is not safe.
func shellSafeName(name, id string) string {
	if terminal.IsShellSafe(name) {
		return name
	}
	return terminal.Short(id)
}

// DockerName returns the name under which Docker lists the network. It may need quotes.
func (n Network) DockerName() string { return cmp.Or(n.UnsafeName, n.Name) }

// HasName reports whether a word is the network's name, in Docker or in the snapshot.
func (n Network) HasName(word string) bool { return word == n.Name || word == n.DockerName() }

func (n *Network) useShellSafeName() {
	if !terminal.IsShellSafe(n.Name) {
		n.UnsafeName = n.Name
		n.Name = shellSafeName(n.Name, n.ID)
	}
}

// useShellSafeNames names the networks of endpoints as the snapshot does. The endpoint of a stopped container may have
// no network ID, or that of a removed network with the same name.
func (e *Engine) useShellSafeNames(endpoints []Endpoint) {
	for i, endpoint := range endpoints {
		if terminal.IsShellSafe(endpoint.NetworkName) {
			continue
		}
		id := endpoint.Network
		at := slices.IndexFunc(e.Networks, func(n Network) bool { return n.HasName(endpoint.NetworkName) })
		if at >= 0 && endpoint.ID == "" {
			id = e.Networks[at].ID
		}
		endpoints[i].NetworkName = shellSafeName(endpoint.NetworkName, id)
	}
}
