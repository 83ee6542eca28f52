package engine

import (
	"context"
)

// Firewall returns the engine's firewall backend, such as iptables or nftables, or "" if this version does not
// report it.
func (e *Engine) Firewall(ctx context.Context) (string, error) {
	var v struct{ FirewallBackend struct{ Driver string } }
	err := e.get(ctx, "/info", &v)
	return v.FirewallBackend.Driver, err
}
