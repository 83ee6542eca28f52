package engine

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/dockerversion"
)

// Port is a port to publish, as the engine sends it to plugins: HostPort 0 stands for any.
type Port struct {
	Proto                 uint8
	Port                  uint16
	HostIP                string
	HostPort, HostPortEnd uint16
}

// PortsToPublish returns the ports of -p and -P. Docker publishes them on the [Engine.GatewayEndpoints].
func (c Container) PortsToPublish() (ports []Port) {
	if c.HostConfig.PublishAllPorts {
		for port := range c.Config.ExposedPorts {
			if p, ok := parsePort(port); ok && len(c.HostConfig.PortBindings[port]) == 0 {
				ports = append(ports, p)
			}
		}
	}
	for port, list := range c.HostConfig.PortBindings {
		p, ok := parsePort(port)
		for _, b := range list {
			first, last, isRange := strings.Cut(b.HostPort, "-")
			if !isRange {
				last = first
			}
			p.HostIP, p.HostPort, p.HostPortEnd = b.HostIP, parseUint16(first), parseUint16(last)
			if ok {
				ports = append(ports, p)
			}
		}
	}
	return ports
}

// parsePort reads a port like 80/tcp.
func parsePort(s string) (p Port, ok bool) {
	port, proto, _ := strings.Cut(s, "/")
	p.Port, p.Proto = parseUint16(port), map[string]uint8{"": 6, "tcp": 6, "udp": 17, "sctp": 132}[proto]
	return p, p.Port != 0 && p.Proto != 0
}

// parseUint16 returns 0 if s is not a number.
func parseUint16(s string) uint16 {
	n, _ := strconv.ParseUint(s, 10, 16)
	return uint16(n)
}

// GatewayEndpoints returns the IDs of the endpoints that have a container's default routes. The engine does not report
// them, so this repeats its choice. Before 28, it chooses one endpoint, among those with an IPv4 gateway.
//
// Upstream: Docker 20.10.24, 27.5.1: libnetwork/sandbox.go, Less; libnetwork/default_gateway.go, getGatewayEndpoint.
func (e *Engine) GatewayEndpoints(c Container) (list []string) {
	modern := e.MajorVersion() >= 28
	has := func(gateway string) int {
		if _, err := netip.ParseAddr(gateway); err != nil {
			return 0
		}
		return 1
	}
	internal := func(ep Endpoint) int {
		if slices.ContainsFunc(e.Networks, func(n Network) bool { return n.ID == ep.Network && n.Internal }) {
			return 1
		}
		return 0
	}
	sorted := slices.Clone(c.Endpoints) // They are in the order of the networks' real names, even if an ID stands for one.
	slices.SortStableFunc(sorted, func(x, y Endpoint) int {
		return cmp.Or(cmp.Compare(y.GwPriority, x.GwPriority), cmp.Compare(internal(x), internal(y)),
			cmp.Compare(has(y.Gateway4)+has(y.Gateway6), has(x.Gateway4)+has(x.Gateway6)))
	})
	for _, gateway := range []func(Endpoint) string{func(ep Endpoint) string { return ep.Gateway4 }, func(ep Endpoint) string { return ep.Gateway6 }} {
		i := slices.IndexFunc(sorted, func(ep Endpoint) bool { return has(gateway(ep)) == 1 })
		if i >= 0 && !slices.Contains(list, sorted[i].ID) {
			list = append(list, sorted[i].ID)
		}
		if !modern {
			break
		}
	}
	return list
}

// MajorVersion returns the engine's major version, or 0 if it is unknown.
func (e *Engine) MajorVersion() int { return dockerversion.Parse(e.Version).Major }
