package page

import (
	"cmp"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/report/ps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/listing"
)

// withNames returns a copy of a status with Docker's names. The original is shared with the metrics.
func withNames(h hoststatus.Host, docker listing.Inventory) hoststatus.Host {
	h.Networks = slices.Clone(h.Networks)
	h.Endpoints = slices.Clone(h.Endpoints)
	h.SetNames(docker.Networks, docker.ContainerNames())
	return h
}

func containersByEndpoint(docker listing.Inventory) map[string]listing.Summary {
	containers := map[string]listing.Summary{}
	for _, c := range docker.Containers {
		for _, a := range c.Networks {
			containers[a.Endpoint] = c
		}
	}
	return containers
}

// addPorts adds the ports that weft publishes for the endpoint, and Docker for its container.
func (e *Endpoint) addPorts(weft []status.Port, docker []listing.Port) {
	for _, p := range ps.Ports(weft, docker) {
		if !p.Published() {
			continue
		}
		e.fact("published", p.String())
		if short := text(p.Short()); !slices.Contains(e.Ports, short) {
			e.Ports = append(e.Ports, short)
		}
	}
}

// egressLabel says how traffic leaves a network.
func egressLabel(n status.Network, endpoints []status.Endpoint) string {
	switch {
	case n.EgressGatewayMissing:
		return "no way out: gateway is down"
	case n.Options["egress"] != "":
		return "out through " + egressGateway(n, endpoints)
	case n.Internal || n.Egress == record.EgressNone:
		return "no way out"
	case n.Options["egress_allow"] != "" || n.Options["egress_policy"] != "":
		return "out only where allowed"
	case n.Egress == record.EgressEngine:
		return "out through Docker"
	}
	return "out through " + nextHop(n)
}

// egressGateway returns the name of the container that is a network's egress gateway, or else the option's value.
func egressGateway(n status.Network, endpoints []status.Endpoint) string {
	for _, e := range endpoints {
		if e.Network == n.ID && e.EgressGateway && e.Container != "" {
			return e.Container
		}
	}
	return n.Options["egress"]
}

// nextHop returns a network's first gateway, or its link if containers route without one.
func nextHop(n status.Network) string {
	if n.Options["ipvlan_mode"] != "" || len(n.Subnets) == 0 { // The status lists only the modes l3 and l3s.
		return n.Link
	}
	return cmp.Or(n.Subnets[0].Gateway, n.Link)
}
