package pin

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// adviseRecreation says how a container that Docker cannot reconnect gets the change of a job.
func (j *job) adviseRecreation(refusal move.ReconnectError) error {
	reason, _, _ := strings.Cut(refusal.Error(), ";")
	var settings []string
	for _, a := range j.Addresses {
		if a.Order.Name == refusal.Container {
			key := project.ServiceAddress{Address: a.Order.Address}.Key()
			settings = append(settings, fmt.Sprintf("%s %s on %s (Compose: %s)", a.flag(), a.Order.Address, a.Network, key))
		}
	}
	setting := strings.Join(settings, " and ")
	if j.Undo {
		return fmt.Errorf("%s; run it again without %s, and repeat this command", reason, setting)
	}
	return fmt.Errorf("%s; run it again with %s, and repeat this command", reason, setting)
}

// noteClosingPorts says how to reopen the ports of `weft publish` that a job closes.
func (p *Plan) noteClosingPorts(j *job) {
	for _, c := range p.containers {
		stops := j.concerns(c) && slices.ContainsFunc(j.Addresses, func(a address) bool { return a.Order.Name == c.Name })
		if !stops {
			continue
		}
		if ports := p.closingPorts(c); len(ports) > 0 {
			command := steps.Line("weft", append([]string{"publish", c.Name}, ports...)...)
			p.notef("Ports of %s close when it stops. To reopen them afterwards, type: %s%s", c.Name, p.options.Host.Sudo, command)
		}
	}
}

// closingPorts returns a container's ports of `weft publish` that the plugin has not saved.
func (p *Plan) closingPorts(c engine.Container) (ports []string) {
	for _, e := range c.Endpoints {
		hasSavedPorts := func(n status.Network) bool { return n.ID == e.Network && len(n.SavedPorts[c.Name]) > 0 }
		at := slices.IndexFunc(p.options.Endpoints, func(own status.Endpoint) bool { return own.ID == e.ID })
		if at < 0 || slices.ContainsFunc(p.options.Networks, hasSavedPorts) {
			continue
		}
		for _, port := range p.options.Endpoints[at].Ports {
			// Without its host address, an argument might open more than is open now.
			if host, err := netip.ParseAddrPort(port.Host); port.Added && err == nil {
				ports = append(ports, portArgument(host, port))
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// portArgument returns a port as written after -p.
func portArgument(host netip.AddrPort, p status.Port) string {
	span := func(first uint16) string {
		if p.More == 0 {
			return strconv.Itoa(int(first))
		}
		return fmt.Sprintf("%d-%d", first, first+p.More)
	}
	target := span(p.Container.Port()) + "/" + p.Proto
	return net.JoinHostPort(host.Addr().String(), span(host.Port())) + ":" + target
}
