package upgradenotes

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/optionspec"
)

// readOwnDNS notes which containers behind an egress gateway have no --dns.
func (f *Facts) readOwnDNS(ctx context.Context) error {
	f.WithoutDNS = map[string]bool{}
	for _, c := range f.Engine.Containers {
		if _, behind := f.gatewayNetworkOf(c); !behind {
			continue
		}
		details, err := f.Engine.Inspect(ctx, c.ID)
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
		f.WithoutDNS[c.ID] = err == nil && len(details.HostConfig.DNS) == 0
	}
	return nil
}

// gatewayNetworkOf returns the network whose egress gateway a container is behind.
func (f Facts) gatewayNetworkOf(c engine.Container) (n engine.Network, found bool) {
	for _, e := range c.Endpoints {
		isBehind := func(own status.Endpoint) bool { return own.ID == e.ID && !own.WayOut }
		if f.pluginNetwork(e.Network).Options["egress"] != "" && slices.ContainsFunc(f.Status.Endpoints, isBehind) {
			return f.network(e.Network)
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
	for _, c := range f.Engine.Containers {
		behind, found := f.gatewayNetworkOf(c)
		if !found {
			continue
		}
		about := fmt.Sprintf("container %s is behind the egress gateway of %s", c.Name, subject(behind))
		hasDefaultRoute := false
		for _, e := range c.Endpoints {
			n := f.pluginNetwork(e.Network)
			isInternal := slices.ContainsFunc(f.Engine.Networks, func(o engine.Network) bool { return o.ID == e.Network && o.Internal })
			if isInternal || n.Egress == record.EgressNone || n.Options["egress"] != "" {
				continue
			}
			notes = append(notes, about+", and "+furtherNetworkNote(c, e.NetworkName, n))
			hasDefaultRoute = hasDefaultRoute || n.ID != "" && n.Options["egress_allow"] == ""
		}
		if hasDefaultRoute && f.WithoutDNS[c.ID] {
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
