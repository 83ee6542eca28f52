package engine

import (
	"context"
)

// Firewall returns by what the engine makes its rules, such as iptables or nftables, or "" if its
// version does not say.
func (e *Engine) Firewall(ctx context.Context) (string, error) {
	var v struct{ FirewallBackend struct{ Driver string } }
	err := e.get(ctx, "/info", &v)
	return v.FirewallBackend.Driver, err
}
