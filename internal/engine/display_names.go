package engine

import "github.com/weftnet/weft/internal/displayname"

// DisplayNames returns the names of the snapshot's networks and containers, for messages.
func (e *Engine) DisplayNames() *displayname.Table {
	var names displayname.Table
	for _, n := range e.Networks {
		names.AddNetwork(n.ID, n.Name)
	}
	for _, c := range e.Containers {
		for _, ep := range c.Endpoints {
			names.AddEndpoint(ep.ID, c.Name)
			names.AddAddress(ep.IPv4, c.Name)
			names.AddAddress(ep.IPv6, c.Name)
		}
	}
	return &names
}
