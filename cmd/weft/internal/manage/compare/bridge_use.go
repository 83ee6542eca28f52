package compare

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/engine"
)

// bridgeUse has what was added to a bridge network without Docker's knowledge.
type bridgeUse struct {
	ports  []bridgePort
	routes []nettrace.AddedRoute // those of the host
}

// bridgePort is the interface of a container on a bridge network.
type bridgePort struct {
	container        string
	endpoint         engine.Endpoint
	added, automatic []netip.Addr
}

// keeps reports whether the container has an address after a move too, because Docker does not choose it.
func (p bridgePort) keeps(a netip.Addr) bool {
	return p.endpoint.IPAMConfig.Has(a) || slices.Contains(p.added, a)
}

func (p bridgePort) has(a netip.Addr) bool {
	assigned := a.IsValid() && (a == p.endpoint.IPv4 || a == p.endpoint.IPv6)
	return assigned || p.keeps(a) || slices.Contains(p.automatic, a)
}

// readBridgeUse reads the namespaces of the host and of a network's containers. Without root, it finds nothing. With
// an error, it returns what it has read so far.
func (sc Scope) readBridgeUse(ctx context.Context, containers []engine.Container, name string, n Network) (use bridgeUse, err error) {
	if !sc.Superuser || n.ID == "" || n.Mode() != "bridge" {
		return use, nil
	}
	use.routes, err = routesOn(ctx, n)
	if err != nil {
		return use, err
	}
	for _, c := range sc.members(containers) {
		port := bridgePort{container: c.Name, endpoint: c.Endpoint(name)}
		if port.endpoint.Network == "" { // It has never run on this network.
			continue
		}
		if c.State.Status == "running" {
			port.added, port.automatic, err = otherAddresses(ctx, c.State.Pid, port.endpoint)
		}
		if err != nil {
			return use, fmt.Errorf("container %s: %w", c.Name, err)
		}
		use.ports = append(use.ports, port)
	}
	return use, nil
}

// routesOn returns the routes that were added to the bridge of a network on this host.
func routesOn(ctx context.Context, n Network) ([]nettrace.AddedRoute, error) {
	host, err := nettrace.Here()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	routes, err := host.AddedRoutes(ctx, n.BridgeName())
	ofDocker := func(r nettrace.AddedRoute) bool { // Docker adds the route of an IPv6 subnet itself.
		return r.Table == 0 && !r.Hops[0].Via.IsValid() && slices.Contains(n.Subnets(), r.To)
	}
	return slices.DeleteFunc(routes, ofDocker), err
}

func otherAddresses(ctx context.Context, pid int, e engine.Endpoint) (added, automatic []netip.Addr, err error) {
	ns, err := nettrace.Of(pid)
	if err != nil {
		return nil, nil, err
	}
	defer ns.Close()
	return ns.OtherAddresses(ctx, e.IPv4, e.IPv6)
}
