package engine

import "context"

// Firewall returns by what the engine makes its rules, such as iptables or nftables, or "" if its
// version does not say.
func (e *Engine) Firewall(ctx context.Context) (string, error) {
	var v struct{ FirewallBackend struct{ Driver string } }
	err := e.get(ctx, "/info", &v)
	return v.FirewallBackend.Driver, err
}

// Drivers returns the names of the engine's managed plugins, as after docker network create -d, by
// their IDs.
func (e *Engine) Drivers(ctx context.Context) (map[string]string, error) {
	var list []struct {
		ID   string `json:"Id"`
		Name string
	}
	if err := e.get(ctx, "/plugins", &list); err != nil {
		return nil, err
	}
	names := make(map[string]string, len(list))
	for _, p := range list {
		names[p.ID] = p.Name
	}
	return names, nil
}
