package pin

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// trialLabel marks the containers with which a network is checked. They never start.
const trialLabel = "weft.address-pin.trial"

type subnetKey struct {
	network string
	subnet  netip.Prefix
}

// acceptsAddress reports whether Docker lets a container choose an address, which takes a subnet that the user has
// given. No query tells those from the others, so it tries with a new container of an image.
//
// Upstream: Docker 28.5.2: api/types/network/endpoint.go, validateEndpointIPAddress.
func (p *Plan) acceptsAddress(ctx context.Context, a address, image string) (bool, error) {
	key := subnetKey{a.Network, a.Order.Pool}
	if accepted, known := p.hasSubnet[key]; known {
		return accepted, nil
	}
	ctx = context.WithoutCancel(ctx) // Ctrl-C must not leave the container behind.
	cli := p.options.Host.Docker.CLI
	id, err := cli.Output(ctx, "create", "--label", trialLabel, "--network", a.Network, "--entrypoint", "true", image)
	if err != nil {
		return false, fmt.Errorf("check whether network %s has a subnet: %w", a.Network, err)
	}
	_, refusal, err := cli.Outputs(ctx, "network", "connect", a.flag(), a.Order.Address.String(), a.Network, strings.TrimSpace(string(id)))
	p.hasSubnet[key] = err == nil
	if strings.Contains(refusal, "subnet") {
		err = nil
	}
	return p.hasSubnet[key], cmp.Or(err, p.removeTrialContainers(ctx))
}

// removeTrialContainers also removes those of a killed command.
func (p *Plan) removeTrialContainers(ctx context.Context) error {
	ids, err := p.options.Host.Docker.IDs(ctx, engine.Containers, map[string][]string{"label": {trialLabel}, "status": {"created"}})
	if err != nil || len(ids) == 0 {
		return err
	}
	_, err = p.options.Host.Docker.CLI.Output(ctx, append([]string{"rm", "--volumes"}, ids...)...)
	return err
}
