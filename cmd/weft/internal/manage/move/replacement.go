package move

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// replacement is a network and its successor, which has the same name.
type replacement struct {
	From, To network
	// Amends is set if To has subnets or a bridge name that the network lacks as Compose creates it.
	Amends bool `json:",omitempty"`
}

func (r replacement) name() string { return r.From.Name }

// side returns the successor, or else the original.
func (r replacement) side(forward bool) network {
	if forward {
		return r.To
	}
	return r.From
}

func (r replacement) pluginName() string {
	if r.To.compared().BuiltIn() {
		return r.From.Driver
	}
	return r.To.Driver
}

// replacementOf returns the replacement of a network, or the zero value if the network stays.
func (j journal) replacementOf(name string) replacement {
	for _, r := range j.Networks {
		if r.name() == name {
			return *r
		}
	}
	return replacement{}
}

func (j journal) networkNames() (names []string) {
	for _, r := range j.Networks {
		names = append(names, r.name())
	}
	return names
}

// networksAfter returns the engine's networks, with the successors in place of the originals.
func (j journal) networksAfter() compare.Networks {
	networks := maps.Collect(maps.All(j.Baseline.Networks))
	for _, r := range j.Networks {
		networks[r.name()] = r.To.compared()
	}
	return networks
}

// keepsAddresses reports whether the host's rules need the containers' addresses on a network, after a rollback too.
func (j journal) keepsAddresses(name string) bool { return len(j.Baseline.Networks[name].Kept) > 0 }

// isIntact reports whether the original network still exists.
func (p *Plan) isIntact(ctx context.Context, r *replacement) bool {
	id, _ := p.presentID(ctx, r.name()) // If that fails, the network counts as removed.
	return id != "" && id == r.From.ID
}

// presentID returns the ID of the network that has a name now, or "". Docker before 25 can have several.
//
// Upstream: Docker 20.10.24: daemon/network.go, createNetwork.
func (p *Plan) presentID(ctx context.Context, name string) (string, error) {
	var list []network
	if err := p.options.Docker.ListNetworks(ctx, &list); err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(n network) bool { return n.Name != name })
	switch len(list) {
	case 0:
		return "", nil
	case 1:
		return list[0].ID, nil
	}
	return "", fmt.Errorf("several networks have the name %s; remove the unused ones by their IDs", name)
}
