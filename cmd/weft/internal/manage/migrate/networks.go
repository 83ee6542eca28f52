package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// gatewayBridge is the network that Docker adds to a container whose own networks give it no gateway.
const gatewayBridge = "docker_gwbridge"

// engineNetwork is the output of docker network inspect, or a prediction of it, which has no ID.
type engineNetwork struct {
	ID, Name, Driver     string
	Internal, EnableIPv6 bool
	Labels, Options      map[string]string
	IPAM                 struct{ Config []addressPool }

	defaultsUnknown bool // whether a predicted bridge may get further options from dockerd
}

type addressPool struct{ Subnet, Gateway string }

// networkSet has networks by the engine's names.
type networkSet = map[string]engineNetwork

func listNetworks(ctx context.Context, client docker.Client) (networkSet, error) {
	var list []engineNetwork
	err := client.InspectAll(ctx, engine.Networks, &list)
	byName := networkSet{}
	for _, n := range list {
		byName[n.Name] = n
	}
	return byName, err
}

var builtInDrivers = []string{"bridge", "macvlan", "ipvlan", "overlay"}

func (n engineNetwork) builtIn() bool { return slices.Contains(builtInDrivers, n.Driver) }

// mode returns the name of the built-in driver that the network has, or behaves like.
func (n engineNetwork) mode() string {
	if n.builtIn() {
		return n.Driver
	}
	return cmp.Or(n.Options["mode"], "bridge")
}

// egress returns who gives the containers a gateway: driver, engine or none.
func (n engineNetwork) egress() string {
	switch {
	case n.Internal, n.mode() == "macvlan" && n.Options["parent"] == "":
		return "none"
	case !n.builtIn() && n.Options["egress"] != "":
		return n.Options["egress"]
	case n.mode() == "overlay":
		return "engine"
	}
	return "driver"
}

// mayInherit reports whether an option depends on settings of dockerd that could not be read.
func (n engineNetwork) mayInherit(option string) bool {
	return n.defaultsUnknown && strings.HasPrefix(option, plugin.OptionPrefix) && n.Options[option] == ""
}

// enabled returns the value of a boolean option.
func (n engineNetwork) enabled(option string, byDefault bool) bool {
	value, err := strconv.ParseBool(n.Options[option])
	if err != nil {
		return byDefault
	}
	return value
}

func (n engineNetwork) subnets() (list []netip.Prefix) {
	for _, pool := range n.IPAM.Config {
		if subnet, err := netip.ParsePrefix(pool.Subnet); err == nil && subnet.Bits() > 0 {
			list = append(list, subnet)
		}
	}
	return list
}

// bridgeName returns the name of a bridge network's interface. Without an ID, only its beginning is known.
func (n engineNetwork) bridgeName() string {
	prefix := "wfb"
	if n.builtIn() {
		prefix = "br-"
	}
	return cmp.Or(n.Options[record.OptionBridgeName], fmt.Sprintf("%s%.12s", prefix, n.ID))
}

// predictNetwork returns the network that Compose would create from the files and an entry of the override.
func (p *Plan) predictNetwork(key string, added network) engineNetwork {
	written := p.config.Networks[key]
	n := engineNetwork{Name: p.config.networkName(key), Driver: cmp.Or(added.Driver, written.driver()), Internal: written.Internal}
	n.defaultsUnknown = n.Driver == "bridge" && p.options.EngineErr != nil
	n.Options = map[string]string{}
	maps.Copy(n.Options, p.options.Engine.NetworkOptions[n.Driver])
	maps.Copy(n.Options, written.Options)
	maps.Copy(n.Options, added.Options)
	n.EnableIPv6 = written.IPv6 || n.enabled(plugin.OptionEnableIPv6, false)
	for _, pool := range slices.Concat(written.IPAM.Config, added.IPAM.Config) {
		subnet, _ := pool["subnet"].(string)
		n.IPAM.Config = append(n.IPAM.Config, addressPool{Subnet: subnet})
	}
	return n
}

// networksBefore returns the project's networks before the move. One that does not exist is as up would create it.
func (p *Plan) networksBefore() networkSet {
	known := networkSet{}
	maps.Copy(known, p.networks)
	if p.resumed != nil {
		maps.Copy(known, p.resumed.Baseline.Networks)
	}
	before := networkSet{}
	for key := range p.config.Networks {
		name := p.config.networkName(key)
		n, found := known[name]
		if !found {
			n = p.predictNetwork(key, network{})
		}
		before[name] = n
	}
	return before
}

// networksAfter predicts the project's networks after the move.
func (p *Plan) networksAfter(override map[string]network) networkSet {
	after := p.networksBefore()
	after[gatewayBridge] = p.networks[gatewayBridge]
	for key := range p.config.Networks {
		name := p.config.networkName(key)
		if override[key].Driver != "" || slices.Contains(p.moving, name) {
			after[name] = p.predictNetwork(key, override[key])
		}
	}
	return after
}

// endpointSetting returns a setting of a service on one of its networks, or the zero value.
func endpointSetting[T any](s service, key, setting string) T {
	settings, _ := s.Networks[key].(map[string]any)
	value, _ := settings[setting].(T)
	return value
}

// gatewayNetwork returns the name of the network that has a service's default route and published ports, or "".
// Docker prefers the highest priority, then dual stack, and then the first name.
func (c config) gatewayNetwork(s service, networks networkSet) string {
	priority := func(key string) float64 { return endpointSetting[float64](s, key, "gw_priority") }
	families := func(key string) int {
		if networks[c.networkName(key)].EnableIPv6 {
			return 2
		}
		return 1
	}
	keys := s.networks()
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(cmp.Compare(priority(b), priority(a)), families(b)-families(a), cmp.Compare(c.networkName(a), c.networkName(b)))
	})
	fallback := ""
	for _, key := range keys {
		switch networks[c.networkName(key)].egress() {
		case "none":
		case "engine":
			fallback = gatewayBridge
		default:
			return c.networkName(key)
		}
	}
	return fallback
}

// managesRoutes reports whether a service asks for the capability to change its routes and firewall.
func (s service) managesRoutes() bool {
	return slices.ContainsFunc(s.CapAdd, func(name string) bool { return strings.HasSuffix(strings.ToUpper(name), "NET_ADMIN") })
}
