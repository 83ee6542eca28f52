package explain

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
)

// publishAdvice is the advice to publish a port.
const publishAdvice = "publish the port with -p, which opens it to the LAN too"

// engineNetwork returns what Docker knows about an endpoint's network.
func (f *Facts) engineNetwork(e engine.Endpoint) engine.Network {
	for _, n := range f.engineNetworks {
		if n.ID == e.Network {
			return n
		}
	}
	return engine.Network{Name: e.NetworkName}
}

// networkAdvice returns advice about an endpoint's network, with YAML in place of flags if Compose created the network.
func (f *Facts) networkAdvice(e engine.Endpoint, advice string) string {
	return netchange.Rewritten(f.engineNetwork(e), advice)
}

// changeAdvice says how an endpoint's network gets a flag.
func (f *Facts) changeAdvice(e engine.Endpoint, flag string) string {
	own, _ := f.network(e.Network)
	return netchange.Advice(f.engineNetwork(e), own, flag)
}

// containersApartCause returns the cause for two containers of a network with enable_icc=false.
func (f *Facts) containersApartCause() cause {
	e, _ := f.To.endpoint()
	return cause{ContainersApart, e.NetworkName, fmt.Sprintf("network %s keeps its containers apart (enable_icc=false)", e.NetworkName),
		fmt.Sprintf("%s; or, to let all containers of network %s reach each other: %s",
			f.joinAdvice(), e.NetworkName, f.changeAdvice(e, netchange.Option(plugin.OptionICC, "true")))}
}

// mtuAdvice says how to lower the MTU of the sender's network, or of the receiver's if the sender is no container.
func (f *Facts) mtuAdvice() string {
	for _, s := range []Side{f.From, f.To} {
		if e, ok := s.endpoint(); ok {
			return f.changeAdvice(e, fmt.Sprintf("-o mtu=%d", f.Fits))
		}
	}
	return fmt.Sprintf("lower the sender's MTU to %d", f.Fits)
}

// routeAdvice says how an endpoint's network gets a route to an address through its gateway, beside those that it has.
func (f *Facts) routeAdvice(e engine.Endpoint, to netip.Addr) string {
	n := f.engineNetwork(e)
	routes := netip.PrefixFrom(to, to.BitLen()).String() + " via "
	if present := input.List(n.Options["routes"]); len(present) > 0 {
		routes = strings.Join(present, ",") + "," + routes
	}
	own, _ := f.network(e.Network)
	for _, s := range own.Subnets {
		if s.Gateway != "" && s.Pool.Addr().Is4() == to.Is4() && n.Labels.ComposeVersion == "" { // Compose may get another subnet
			return f.changeAdvice(e, netchange.Option("routes", routes+s.Gateway))
		}
	}
	return f.networkAdvice(e, "create the network with --subnet and "+netchange.Option("routes", routes+"GATEWAY"))
}
