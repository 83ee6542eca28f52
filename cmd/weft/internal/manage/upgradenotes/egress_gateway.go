package upgradenotes

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/optionspec"
)

// readGatewayMembers inspects the containers of networks with an egress gateway. The engine's list lacks their --dns,
// and with older engines their groups.
func (f *Facts) readGatewayMembers(ctx context.Context) error {
	for _, c := range f.Engine.Containers {
		isMember := func(n engine.Network) bool {
			return f.pluginNetwork(n.ID).HasEgressGateway() && c.AttachedTo(n.Name)
		}
		if !slices.ContainsFunc(f.Networks, isMember) {
			continue
		}
		details, err := f.Engine.Inspect(ctx, c.ID)
		if errors.Is(err, engine.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		f.GatewayMembers = append(f.GatewayMembers, details)
	}
	return nil
}

// gatewayNetworkOf returns the network whose egress gateway a container is behind, or would be at its next start.
func (f Facts) gatewayNetworkOf(c engine.Container) (n engine.Network, found bool) {
	for _, n := range f.Networks {
		gateway := f.pluginNetwork(n.ID).EgressGateway()
		groups, _ := policy.ParseGroups(c.Endpoint(n.Name).DriverOpts["group"]) // An absent option yields no groups.
		if gateway.Set() && c.AttachedTo(n.Name) && !gateway.Selects(c.Name, groups) {
			return n, true
		}
	}
	return engine.Network{}, false
}

// pluginNetwork returns the plugin's status of a network, or the zero value for a network of another driver.
func (f Facts) pluginNetwork(id string) status.Network {
	i := slices.IndexFunc(f.Status.Networks, func(n status.Network) bool { return n.ID == id })
	if i < 0 {
		return status.Network{}
	}
	return f.Status.Networks[i]
}

// findFurtherNetworksBehindGateways names the containers that can bypass their egress gateway through another network.
func findFurtherNetworksBehindGateways(f Facts) (notes []string) {
	for _, c := range f.GatewayMembers {
		behind, found := f.gatewayNetworkOf(c)
		if !found {
			continue
		}
		about := fmt.Sprintf("container %s is behind the egress gateway of %s", c.Name, subject(behind))
		hasDefaultRoute := false
		for _, further := range f.Engine.Networks {
			n := f.pluginNetwork(further.ID)
			if !c.AttachedTo(further.Name) || further.Internal || n.Egress == record.EgressNone || n.HasEgressGateway() {
				continue
			}
			notes = append(notes, about+", and "+furtherNetworkNote(c, further.Name, n))
			hasDefaultRoute = hasDefaultRoute || n.ID != "" && n.Options["egress_allow"] == ""
		}
		if hasDefaultRoute && len(c.HostConfig.DNS) == 0 {
			notes = append(notes, about+", and has no --dns, so its DNS queries can leave past the gateway. Once that network is created again, "+
				"as by `docker compose down` and `up`, the container is refused, unless daemon.json has \"dns\". "+
				"Create it again with --dns 1.1.1.1 (Compose: `dns: 1.1.1.1`).")
		}
	}
	return notes
}

// furtherNetworkNote says what becomes of a container's traffic through the network n with a name.
func furtherNetworkNote(c engine.Container, name string, n status.Network) string {
	if optionspec.Switched.Has(n.Mode) && n.Egress == record.EgressDriver && n.Options["bridge"] == "" {
		return fmt.Sprintf("will reach only private addresses through network %s, and no DNS server outside it. "+
			"If it is to use the internet past the gateway, remove it from the gateway's network.", name)
	}
	return fmt.Sprintf("can bypass it through network %s, which weft cannot filter, so `weft doctor` will report an error. "+
		"Make that a bridge network of weft's, or type: docker network disconnect %[1]s %s", name, c.Name)
}
