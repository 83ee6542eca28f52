package dhcpclients

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/internal/throwaway"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Exported is what another host needs, besides the DUID, to continue a [Client]. That host's interfaces may have other
// names, and its networks another order.
type Exported struct {
	Origin    string       `json:"origin"`
	Space     string       `json:"space"`
	Addresses []netip.Addr `json:"addresses,omitempty"`
}

// Export returns the clients that depend on this host's DUID, by the names that users have chosen.
func (t *Table) Export() map[string][]Exported {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string][]Exported{}
	for name, r := range t.names {
		for _, c := range r.Clients {
			if !throwaway.Name(name) && !leases.IsSlotOrigin(c.Origin) {
				all[name] = append(all[name], Exported{Origin: c.Origin, Space: c.Space, Addresses: slices.Clone(c.Addresses)})
			}
		}
	}
	return all
}

// CheckExported returns an error if [Table.Export] cannot have returned the clients.
func CheckExported(all map[string][]Exported) error {
	const maxNameLength = 255
	if len(all) > maxNames {
		return fmt.Errorf("%d names: more than %d", len(all), maxNames)
	}
	for name, clients := range all {
		if name == "" || len(name) > maxNameLength {
			return fmt.Errorf("name %q: not a container's name", options.Clip(name))
		}
		if len(clients) == 0 || slices.ContainsFunc(clients, Exported.damaged) {
			return fmt.Errorf("name %q: needs an origin and a space such as dhcp=eth0, and no empty address", name)
		}
	}
	return nil
}

func (e Exported) damaged() bool {
	leased := func(name string) bool { return space.Pool{Space: name}.DHCP() != "" }
	return !leased(e.Origin) || !leased(e.Space) || slices.Contains(e.Addresses, netip.Addr{})
}

// Import gives names the clients that they had on another host, in place of this host's. It may be repeated.
func (t *Table) Import(ctx context.Context, all map[string][]Exported) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, clients := range all {
		r := t.recordLocked(name)
		r.Clients = slices.DeleteFunc(r.Clients, func(c *Client) bool {
			imported := slices.ContainsFunc(clients, func(e Exported) bool { return e.Origin == c.Origin })
			return !imported && !leases.IsSlotOrigin(c.Origin)
		})
		for _, e := range clients {
			c := r.withOrigin(e.Origin)
			if c == nil {
				c = &Client{Origin: e.Origin, Space: e.Space, Detached: true}
				r.Clients = append(r.Clients, c)
			}
			for _, a := range e.Addresses {
				noteAddress(c, a)
			}
		}
	}
	t.saveLocked(ctx, slices.Sorted(maps.Keys(all)), nil)
}
