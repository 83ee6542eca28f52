package rulediff

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
)

// Network is a bridge network, as it is with Docker's driver and with weft's.
type Network struct {
	Docker, Weft Bridge
	Subnets      []netip.Prefix // at least one
	Ports        []Port
	NoProxy      bool // whether dockerd has userland-proxy=false
	// Running has the addresses of the containers that run with Docker's driver. If there are any, Docker's side is what
	// the host has. Otherwise, it is what Docker would write.
	Running []netip.Addr
	// AllowsDirectAccess is set before Docker 28, which does not keep other hosts from the containers' own addresses.
	AllowsDirectAccess bool
}

// Bridge is what depends on the driver of a network.
type Bridge struct {
	Name    string // of the interface; of one that does not exist yet, the beginning
	Options map[string]string
}

// Port is a published port. Its container has an address in the subnets of the network.
type Port struct {
	Protocol  string
	Host      netip.AddrPort // without an address, or with the unspecified one, if it is on all of the host's
	Container netip.AddrPort
	Name      string // of the container or its service; may be empty
	Open      bool   // whether Docker publishes it now
}

func (p Port) describe(network string) string {
	text := fmt.Sprintf("%s at port %d", cmp.Or(p.Name, network), p.Host.Port())
	if p.Protocol != "tcp" {
		text += "/" + p.Protocol
	}
	return text
}

// isRouted reports whether clients use the container's own address.
func (p Port) isRouted() bool { return p.Host == p.Container }

func (p Port) onAllAddresses() bool { return !p.Host.Addr().IsValid() || p.Host.Addr().IsUnspecified() }

func (b Bridge) enabled(option string, byDefault bool) bool {
	if value, ok := input.Bool(b.Options[option]); ok {
		return value
	}
	return byDefault
}

func (b Bridge) gatewayMode(fam family) record.GatewayMode {
	option := plugin.OptionGateway4
	if fam == ipv6 {
		option = plugin.OptionGateway6
	}
	return record.GatewayMode(input.Keyword(b.Options[option]))
}

func (b Bridge) masquerades(fam family) bool {
	return b.enabled(plugin.OptionMasquerade, true) && b.gatewayMode(fam) != record.GatewayRouted
}

// sourceOption returns the option that gives outgoing connections a source address.
func sourceOption(fam family) string {
	if fam == ipv6 {
		return plugin.OptionHostIPv6
	}
	return plugin.OptionHostIPv4
}

// pattern returns the name by which a rule of iptables finds the bridge, also after it was created again.
func (b Bridge) pattern() string {
	const chosenByWeft = "wfb"
	if strings.HasPrefix(b.Name, chosenByWeft) {
		return chosenByWeft + "+"
	}
	return b.Name
}

// nftPattern is like pattern, for nftables.
func (b Bridge) nftPattern() string { return `"` + strings.Replace(b.pattern(), "+", "*", 1) + `"` }

func (n Network) runs() bool { return len(n.Running) > 0 }

func (n Network) contains(addr netip.Addr) bool {
	return slices.ContainsFunc(n.Subnets, func(subnet netip.Prefix) bool { return subnet.Contains(addr) })
}

// only returns the part of the network that has one IP family, without the ports that only the host reaches.
func (n Network) only(fam family) Network {
	n.Subnets = slices.DeleteFunc(slices.Clone(n.Subnets), func(subnet netip.Prefix) bool { return familyOf(subnet.Addr()) != fam })
	n.Running = slices.DeleteFunc(slices.Clone(n.Running), func(addr netip.Addr) bool { return !n.contains(addr) })
	var ports []Port
	for _, p := range n.Ports {
		otherFamily := p.Host.Addr().IsValid() && familyOf(p.Host.Addr()) != fam
		if otherFamily || p.Host.Addr().IsLoopback() || !n.contains(p.Container.Addr()) {
			continue
		}
		if n.Docker.gatewayMode(fam) == record.GatewayRouted {
			p.Host = p.Container
		}
		ports = append(ports, p)
	}
	n.Ports = ports
	return n
}

// gateway returns the usual address of the bridge.
func (n Network) gateway() netip.Addr { return n.Subnets[0].Masked().Addr().Next() }
