package compare

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

// GatewayBridge is the network that Docker adds to a container whose own networks give it no gateway.
const GatewayBridge = "docker_gwbridge"

// Network is the output of docker network inspect, or a prediction of it, which has no ID.
type Network struct {
	ID, Name, Driver     string
	Internal, EnableIPv6 bool
	Labels, Options      map[string]string
	IPAM                 struct{ Config []Pool }

	DefaultsUnknown bool `json:"-"` // whether a predicted bridge may get further options from dockerd
	// Kept is set on a network before a move, if its containers get their addresses again on its successor.
	Kept Addresses `json:",omitempty"`
}

type Pool struct{ Subnet, Gateway string }

// Networks has networks by the engine's names.
type Networks = map[string]Network

// ListNetworks returns the networks of the engine.
func ListNetworks(ctx context.Context, client docker.Client) (Networks, error) {
	var list []Network
	err := client.ListNetworks(ctx, &list)
	byName := Networks{}
	for _, n := range list {
		byName[n.Name] = n
	}
	return byName, err
}

var builtInDrivers = []string{"bridge", "macvlan", "ipvlan", "overlay"}

// BuiltIn reports whether the driver is part of Docker.
func (n Network) BuiltIn() bool { return slices.Contains(builtInDrivers, n.Driver) }

// Mode returns the name of the built-in driver that the network has, or behaves like.
func (n Network) Mode() string {
	if n.BuiltIn() {
		return n.Driver
	}
	return cmp.Or(input.Keyword(n.Options["mode"]), "bridge")
}

// Egress returns who gives the containers a gateway: driver, engine or none.
func (n Network) Egress() string {
	switch {
	case n.Internal, n.Mode() == "macvlan" && n.Options["parent"] == "":
		return "none"
	case !n.BuiltIn() && n.Options["egress"] != "":
		return input.Keyword(n.Options["egress"])
	case n.Mode() == "overlay" && (n.BuiltIn() || !n.HasPolicy()):
		return "engine"
	}
	return "driver"
}

// HasPolicy reports whether the options give the network a policy.
func (n Network) HasPolicy() bool {
	return n.Options["policy_name"] != "" || slices.ContainsFunc(optionspec.NetworkOptions, func(o optionspec.NetworkOption) bool {
		return o.Update == optionspec.ByPolicySet && !slices.Contains([]string{"", "open", "any"}, input.Keyword(n.Options[o.Name]))
	})
}

// mayInherit reports whether an option depends on settings of dockerd that could not be read.
func (n Network) mayInherit(option string) bool {
	return n.DefaultsUnknown && strings.HasPrefix(option, plugin.OptionPrefix) && n.Options[option] == ""
}

// Enabled returns the value of a boolean option.
func (n Network) Enabled(option string, byDefault bool) bool {
	value, err := strconv.ParseBool(n.Options[option])
	if err != nil {
		return byDefault
	}
	return value
}

// Subnets returns the subnets that are known.
func (n Network) Subnets() (list []netip.Prefix) {
	for _, pool := range n.IPAM.Config {
		if subnet, err := netip.ParsePrefix(pool.Subnet); err == nil && subnet.Bits() > 0 {
			list = append(list, subnet)
		}
	}
	return list
}

// BridgeName returns the name of a bridge network's interface. Without an ID, only its beginning is known.
func (n Network) BridgeName() string {
	prefix := "wfb"
	if n.BuiltIn() {
		prefix = "br-"
	}
	return cmp.Or(n.Options[record.OptionBridgeName], fmt.Sprintf("%s%.12s", prefix, n.ID))
}

// reachesOutside reports whether replies from the outside find their way back to the network's containers.
func (n Network) reachesOutside() bool {
	return n.Enabled(plugin.OptionMasquerade, true) && !n.Enabled(plugin.OptionInhibitIPv4, false)
}

// ignoresPorts reports whether the driver publishes no ports.
func (n Network) ignoresPorts() bool { return n.Driver == "macvlan" || n.Driver == "ipvlan" }
