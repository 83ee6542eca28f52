package compare

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// Service is a container, or a service of Compose that has none.
type Service struct {
	Name           string
	Project        string                // the name of its Compose project, if any
	Attachments    map[string]Attachment // by the network's name; empty if it shares another's network namespace
	ManagesRoutes  bool                  // whether it has NET_ADMIN
	Privileged     bool
	PublishesOnAll bool           // whether it has a published port without a host address
	Ports          []DeclaredPort // those of its definition, which count while it has no container
	PortReader     string         // why Docker must know its ports, or ""
	Traefik        string         // the container of a Traefik that takes its port from Docker now, or ""
}

// DeclaredPort is a port to publish. Host and Container are numbers or ranges; without Host, the driver chooses.
type DeclaredPort struct{ HostIP, Host, Container, Protocol string }

// Attachment is what a service requests on a network.
type Attachment struct {
	GatewayPriority int
	InterfaceName   string
	Addresses       []string
}

// ServiceOf describes a container on a host with these readers of ports.
func ServiceOf(c engine.Container, readers portreader.Readers) Service {
	s := Service{
		Name: c.Name, Project: c.Project.Name, Attachments: map[string]Attachment{},
		PortReader: readers.Reason(c), Traefik: readers.TraefikOf(c),
		ManagesRoutes: HasNetAdmin(c.HostConfig.CapAdd), Privileged: c.HostConfig.Privileged, PublishesOnAll: c.HostConfig.PublishAllPorts,
	}
	for _, e := range c.Endpoints {
		fixed := []string{e.IPAMConfig.IPv4Address, e.IPAMConfig.IPv6Address}
		s.Attachments[e.NetworkName] = Attachment{e.GwPriority, e.DriverOpts[plugin.OptionIfName], fixed}
	}
	for _, bindings := range c.HostConfig.PortBindings {
		for _, b := range bindings {
			s.PublishesOnAll = s.PublishesOnAll || b.HostIP == ""
		}
	}
	return s
}

// HasNetAdmin reports whether added capabilities let a container change its routes and firewall.
func HasNetAdmin(capabilities []string) bool {
	return slices.ContainsFunc(capabilities, func(name string) bool { return strings.HasSuffix(strings.ToUpper(name), "NET_ADMIN") })
}

func (s Service) networks() []string { return sortedKeys(s.Attachments) }

// GatewayNetwork returns the name of the network that has a service's default route and published ports, or "".
// Docker prefers the highest priority, then dual stack, and then the first name.
func (s Service) GatewayNetwork(networks Networks) string {
	priority := func(name string) int { return s.Attachments[name].GatewayPriority }
	families := func(name string) int {
		if networks[name].EnableIPv6 {
			return 2
		}
		return 1
	}
	names := s.networks()
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(priority(b), priority(a)), families(b)-families(a), cmp.Compare(a, b))
	})
	fallback := ""
	for _, name := range names {
		switch networks[name].Egress() {
		case "none":
		case "engine":
			fallback = GatewayBridge
		default:
			return name
		}
	}
	return fallback
}
