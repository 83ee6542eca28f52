package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// routedEndpoint is a running container's endpoint on a network that has gateway mode routed for an IP family.
type routedEndpoint struct {
	status.Endpoint
	network   status.Network
	container engine.Container
}

// routedEndpoints returns the endpoints with gateway mode routed whose containers the engine lists.
func (f Facts) routedEndpoints() (list []routedEndpoint) {
	if f.Engine == nil {
		return nil
	}
	containers := map[string]engine.Container{} // the containers by endpoint ID
	for _, c := range f.Engine.Containers {
		for _, e := range c.Endpoints {
			containers[e.ID] = c
		}
	}
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if !isRouted(n, record.IPv4) && !isRouted(n, record.IPv6) {
				continue
			}
			for _, e := range p.Endpoints {
				if c, ok := containers[e.ID]; ok && e.Network == n.ID && e.State == "up" {
					list = append(list, routedEndpoint{e, n, c})
				}
			}
		}
	}
	return list
}

// isRouted reports whether a network has gateway mode routed for an IP family.
func isRouted(n status.Network, family record.Family) bool {
	option := "gateway_mode_ipv4"
	if family == record.IPv6 {
		option = "gateway_mode_ipv6"
	}
	return n.Mode == record.ModeRouted || n.Options[option] == string(record.GatewayRouted)
}

// ReadPortMaps queries the engine for the -p options of the containers on routed networks.
func (f *Facts) ReadPortMaps(ctx context.Context) error {
	f.PortMaps = map[string][]engine.Port{}
	var errs []error
	for _, e := range f.routedEndpoints() {
		running, err := f.Engine.Inspect(ctx, e.container.ID)
		if err != nil {
			errs = append(errs, fmt.Errorf("published ports of container %s: %w", e.container.Name, err))
			continue
		}
		f.PortMaps[e.container.ID] = running.PortsToPublish()
	}
	return errors.Join(errs...)
}

// checkLoopbackPorts finds ports that -p publishes on a loopback address, on networks with gateway mode routed. Such a
// port is not reachable at all, unless the endpoint's record has it open at the container's own address: then the whole
// site reaches it.
func checkLoopbackPorts(f Facts) (list []health.Finding) {
	for _, e := range f.routedEndpoints() {
		open, closed := e.loopbackPorts(f.PortMaps[e.container.ID], f.defaultHostIP(e.network))
		subject := "container " + e.container.Name
		if len(open) > 0 {
			x := health.LoopbackPortOpen.Of(subject, "%s", clipList(open)).About(e.ID)
			list = append(list, x.RestartingBy(f.restartAdvice(e.container.Name)))
		}
		if len(closed) > 0 && e.Gateway { // on an endpoint without the default route, another network serves these ports
			list = append(list, health.LoopbackPortClosed.Of(subject, "%s", clipList(closed)).About(e.ID))
		}
	}
	return list
}

// defaultHostIP returns the host address for a network's published ports that specify no address. The zero value means
// all addresses.
func (f Facts) defaultHostIP(network status.Network) netip.Addr {
	addr, err := netip.ParseAddr(network.Options[status.HostBinding])
	if err == nil { // Docker does not know an address that comes from HOST_BINDING.
		return addr
	}
	for _, n := range f.Engine.Networks {
		if n.ID == network.ID {
			addr, _ = netip.ParseAddr(strings.TrimSpace(n.Options[plugin.OptionHostBinding])) // addr stays zero if the option is not set
		}
	}
	return addr
}

// containerPort is a port at a container's own address.
type containerPort struct {
	proto datapath.Proto
	at    netip.AddrPort
}

// loopbackPorts returns the container's ports with gateway mode routed that are published only on a loopback address,
// as "10.1.0.2:80/tcp". open has those that other machines can reach, and closed has the rest.
func (e routedEndpoint) loopbackPorts(ports []engine.Port, defaultHostIP netip.Addr) (open, closed []string) {
	loopback, public := map[containerPort]bool{}, map[containerPort]bool{}
	for _, p := range ports {
		host, err := netip.ParseAddr(p.HostIP)
		if err != nil {
			host = defaultHostIP
		}
		host = host.Unmap()
		everyFamily := err != nil && (!host.IsValid() || host.IsUnspecified())
		for _, a := range e.Addrs {
			port := containerPort{datapath.Proto(p.Proto), netip.AddrPortFrom(a.Addr(), p.Port)}
			sameFamily := host.Is4() == a.Addr().Is4()
			switch {
			case !isRouted(e.network, record.FamilyOf(a.Addr())):
			case host.IsLoopback() && (sameFamily || host.Is6() && len(e.Addrs) == 1): // a port on [::1] also reaches an IPv4-only container
				loopback[port] = true
			case everyFamily || sameFamily:
				public[port] = true
			}
		}
	}
	for port := range loopback {
		name := fmt.Sprintf("%s/%s", port.at, port.proto)
		switch {
		case public[port]:
		case slices.ContainsFunc(e.Ports, port.openedBy):
			open = append(open, name)
		default:
			closed = append(closed, name)
		}
	}
	slices.Sort(open)
	slices.Sort(closed)
	return open, closed
}

// openedBy reports whether a port or range of -p opens the port at the container's own address.
func (c containerPort) openedBy(p status.Port) bool {
	offset := int(c.at.Port()) - int(p.Container.Port())
	return p.Host == "" && !p.Added && p.Proto == c.proto.String() && p.Container.Addr() == c.at.Addr() && offset >= 0 && offset <= int(p.More)
}
