package compare

import (
	"fmt"
	"slices"
)

// dockerKnowsPorts reports whether the service is on one of Docker's bridges, from which Docker takes its ports.
func (s Service) dockerKnowsPorts(networks Networks) bool {
	onBridge := func(name string) bool { return networks[name].Driver == "bridge" }
	return slices.ContainsFunc(s.networks(), onBridge) || s.GatewayNetwork(networks) == GatewayBridge
}

// LosesKnownPorts reports whether Docker knows the service's ports before a move, but not after it.
func (s Service) LosesKnownPorts(before, after Networks) bool {
	return s.dockerKnowsPorts(before) && !s.dockerKnowsPorts(after)
}

// PortsKnownByChance reports whether Docker knows the service's ports only after some starts. Before Docker 29, a bridge
// reports ports only if it has had the default route, and a container joins its networks in random order.
//
// Upstream: Docker 28.5.2 (not 29.6.0): libnetwork/drivers/bridge/bridge_linux.go, ProgramExternalConnectivity.
func (s Service) PortsKnownByChance(networks Networks, dockerMajor int) bool {
	gateway := s.GatewayNetwork(networks)
	elsewhere := gateway != "" && gateway != GatewayBridge && networks[gateway].Driver != "bridge"
	return dockerMajor < 29 && elsewhere && s.dockerKnowsPorts(networks)
}

// unknownPorts names the services whose ports a proxy needs, but Docker will no longer know. That closes a path if a
// Traefik is known to serve one.
func (sc Scope) unknownPorts(before, after Networks, dockerMajor int) (notes []string) {
	for _, s := range sc.Services {
		var loss string
		switch {
		case s.PortReader == "" || !s.dockerKnowsPorts(before):
			continue
		case !s.dockerKnowsPorts(after):
			loss = "which will no longer know them"
		case s.PortsKnownByChance(after, dockerMajor) && !s.PortsKnownByChance(before, dockerMajor):
			loss = "which before version 29 will know them only after some starts"
		default:
			continue
		}
		if s.Traefik == "" {
			notes = append(notes, fmt.Sprintf("Tell the proxy each port, by label or VIRTUAL_PORT: %s, %s.", s.PortReader, loss))
			continue
		}
		notes = append(notes, fmt.Sprintf("%sTraefik in %s takes the ports of %s from Docker, %s; "+
			"first recreate %[3]s with the label traefik.http.services.NAME.loadbalancer.server.port", Closes, s.Traefik, s.Name, loss))
	}
	return notes
}
