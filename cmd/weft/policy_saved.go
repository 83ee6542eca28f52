package main

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// describeNetwork adds to a request of `weft policy set` what lets the plugin recognize the network after
// `docker compose down` and `up`. If Docker does not answer, the plugin knows only the running containers.
func (p program) describeNetwork(ctx context.Context, req *daemon.PolicyRequest) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.nameTimeout, engineNameTimeout))
	defer cancel()
	e, err := p.queryNetworks(ctx)
	if err != nil {
		return
	}
	if e.ReadContainers(ctx, engine.Filter{"network": {req.Network, cmp.Or(req.Name, req.Network)}}) != nil {
		return
	}
	ids := map[string]string{} // A container that has never run has only the names of its networks.
	for _, n := range e.Networks {
		ids[n.Name] = n.ID
		if n.ID == req.Network {
			req.Project = n.Labels.ComposeProject
			req.SubnetsChosen = outsideDockersPools(ctx, e, n)
		}
	}
	req.Containers = map[string][]string{}
	for _, c := range e.Containers {
		var networks []string
		for _, endpoint := range c.Endpoints {
			networks = append(networks, cmp.Or(ids[endpoint.NetworkName], endpoint.Network))
		}
		if slices.Contains(networks, req.Network) {
			req.Containers[c.Name] = networks
		}
	}
}

// outsideDockersPools reports whether a network has Docker's IPAM, and no subnet from the setting default-address-pools.
func outsideDockersPools(ctx context.Context, e *engine.Engine, n engine.Network) bool {
	if n.IPAM.Driver != "default" {
		return false
	}
	pools, err := e.AddressPools(ctx)
	return err == nil && !slices.ContainsFunc(n.IPAM.Config, func(config engine.Subnet) bool {
		subnet, err := netip.ParsePrefix(config.Subnet)
		return err != nil || slices.ContainsFunc(pools, subnet.Overlaps)
	})
}

// forgetPolicy implements `weft policy forget`.
func (p program) forgetPolicy(ctx context.Context, find func() (string, error), network string) error {
	if network == "" {
		return usageErrorf("NETWORK is empty; give the name of the removed network")
	}
	var list []matrix.Network
	if err := p.post(ctx, find, admin.PathPolicy, daemon.PolicyRequest{Forget: network}, &list); err != nil {
		return err
	}
	names, err := p.networkNames(context.WithoutCancel(ctx), false) // An interrupt must not hide that the policy is forgotten.
	if err != nil {
		return err
	}
	var note string
	if slices.ContainsFunc(list, func(n matrix.Network) bool { return names[n.ID] == network && !n.Set.IsZero() }) {
		note = "# the existing network keeps its policy of `weft policy set`; to return to that of the Compose file, " +
			"run `docker compose down`, this command again, and `docker compose up -d`\n"
	}
	_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "network %s: the policy that was saved at its removal is forgotten\n%s", network, note)
	return err
}
