package project

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
)

// header begins the first line of an override. A checksum of the other lines ends it.
const header = "# Written by weft migrate; weft migrate --undo removes it. Checksum: "

func withHeader(body string) string {
	sum := sha256.Sum256([]byte(body))
	return fmt.Sprintf("%s%x\n%s", header, sum[:4], body)
}

func isOverride(text string) bool { return strings.Contains(text, header) }

// edited reports whether an override differs from what weft wrote. Git may have changed its line ends.
func edited(text string) bool {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	_, body, _ := strings.Cut(text, "\n")
	return text != withHeader(body)
}

// baseOverride returns the driver for each network that moves, and the options that it has from elsewhere than the
// files, such as Docker's default-network-opts.
func (p *Plan) baseOverride() map[string]network {
	before := p.networksBefore()
	override := map[string]network{}
	for key, old := range p.config.Networks {
		if !old.movable() {
			continue
		}
		live := before[p.config.networkName(key)]
		if live.Driver != old.driver() {
			live = p.predictNetwork(key, network{})
		}
		n := network{Driver: p.options.Driver, Options: map[string]string{}}
		for option, value := range live.WeftOptions() {
			if _, written := old.Options[option]; !written || option == "mode" {
				n.Options[option] = value
			}
		}
		if old.IPAM.Driver == "" || old.IPAM.Driver == "default" {
			n.IPAM.Driver = p.options.Driver
		}
		override[key] = n
	}
	return override
}

// completeOverride checks each network's options. Compose 1 replaces a network's definition instead of merging it,
// so it gets them whole.
//
// Upstream: Compose 1.29.2: compose/config/config.py, load_mapping.
func (p *Plan) completeOverride(override map[string]network) error {
	for _, key := range sortedKeys(override) {
		whole, added := p.config.Networks[key], override[key]
		merged := map[string]string{}
		maps.Copy(merged, whole.Options)
		maps.Copy(merged, added.Options)
		if err := compare.CheckOptions(merged, whole.Internal); err != nil {
			return fmt.Errorf("network %s, driver_opts: %w", key, err)
		}
		if !p.compose.v1 {
			continue
		}
		whole.Driver, whole.Options = added.Driver, merged
		whole.IPAM.Driver = cmp.Or(added.IPAM.Driver, whole.IPAM.Driver)
		if added.IPAM.Config != nil {
			whole.IPAM.Config = added.IPAM.Config
		}
		override[key] = whole
	}
	return nil
}

// keepGateways writes down the IPv4 gateways that Docker has assumed for macvlan networks. weft would take
// the host's router instead, and the host often has none in a VLAN. A network without a gateway stays without one.
func (p *Plan) keepGateways(override map[string]network) error {
	for _, key := range sortedKeys(override) {
		old, name := p.config.Networks[key], p.config.networkName(key)
		if old.driver() != "macvlan" || old.Internal {
			continue
		}
		if p.runsWithoutGateway(name) {
			override[key].Options["egress"] = "none"
			continue
		}
		for _, pool := range old.IPAM.Config {
			subnet, err := netip.ParsePrefix(fmt.Sprint(pool["subnet"]))
			if err != nil || pool["gateway"] != nil {
				continue
			}
			gateway := p.gatewayIn(name, subnet)
			if gateway == "" {
				p.notef("The subnet %s of %s names no gateway, so weft takes this host's router there, if it has one.", subnet, name)
				continue
			}
			if len(old.IPAM.Config) > 1 && !p.compose.v1 { // Compose mixes the subnets up when it merges two such lists.
				return fmt.Errorf("network %s would lose the gateway that Docker has assumed; add \"gateway: %s\" below its subnet %s, and try again", key, gateway, subnet)
			}
			pool["gateway"] = gateway
			n := override[key]
			n.IPAM.Config = old.IPAM.Config
			override[key] = n
		}
	}
	return nil
}

// keepSourceAddresses adds the options that replace the host's rules for SNAT.
func (p *Plan) keepSourceAddresses(ctx context.Context, override map[string]network) {
	scope := p.scope()
	before, after := p.networksBefore(), p.networksAfter(override)
	for _, key := range sortedKeys(override) {
		options, notes := scope.SourceOptions(ctx, p.config.networkName(key), p.attached(), before, after)
		maps.Copy(override[key].Options, options)
		p.notes = append(p.notes, notes...)
	}
}

// runsWithoutGateway reports whether a container runs on a network that gives it no gateway.
func (p *Plan) runsWithoutGateway(network string) bool {
	return slices.ContainsFunc(p.containers, func(c engine.Container) bool {
		e := c.Endpoint(network)
		return e.ID != "" && e.Gateway4 == "" && e.Gateway6 == ""
	})
}

// gatewayIn returns the IPv4 gateway that the project's containers have in a subnet of a network, or "".
func (p *Plan) gatewayIn(network string, subnet netip.Prefix) string {
	for _, c := range p.containers {
		gateway, err := netip.ParseAddr(c.Endpoint(network).Gateway4)
		if err == nil && subnet.Contains(gateway) {
			return gateway.String()
		}
	}
	return ""
}

// endpointSettings has the settings of services on their networks: by service, by the network's key, and by name.
type endpointSettings map[string]map[string]map[string]any

// setOnEndpoint adds a setting of a service on one of its networks to the override.
func (p *Plan) setOnEndpoint(service, key, setting string, value any) {
	if p.endpoints == nil {
		p.endpoints = endpointSettings{}
	}
	if p.endpoints[service] == nil {
		p.endpoints[service] = map[string]map[string]any{}
	}
	if p.endpoints[service][key] == nil {
		p.endpoints[service][key] = map[string]any{}
	}
	p.endpoints[service][key][setting] = value
}

// setOverrideText renders the planned settings. The networks come first, where writtenPart begins.
func (p *Plan) setOverrideText() error {
	file := map[string]any{"networks": p.added}
	services := map[string]map[string]any{}
	for _, name := range p.editedServices() {
		services[name] = map[string]any{}
		if networks := p.endpoints[name]; networks != nil {
			services[name]["networks"] = networks
		}
		if labels := p.labels[name]; labels != nil {
			services[name]["labels"] = labelMap(labels)
		}
	}
	if len(services) > 0 {
		file["services"] = services
	}
	body, err := yaml.Marshal(file)
	p.newText = withHeader(string(body))
	return err
}

// editedServices returns the names of the services that get lines of their own.
func (p *Plan) editedServices() []string {
	names := slices.Concat(sortedKeys(p.endpoints), sortedKeys(p.labels))
	slices.Sort(names)
	return slices.Compact(names)
}

// checkIgnoredPorts refuses to open ports that Docker's macvlan driver leaves closed.
func (p *Plan) checkIgnoredPorts(override map[string]network) error {
	c := p.config
	moves := func(key string) bool { return override[key].Options["mode"] == "macvlan" }
	for _, name := range sortedKeys(c.Services) {
		s := c.Services[name]
		if len(s.Ports) > 0 && c.onlyMacvlan(s) && slices.ContainsFunc(s.networks(), moves) {
			return fmt.Errorf("service %s: Docker's macvlan ignores its ports, but weft would open them on the host; remove them, and first type: %s",
				name, p.composeCommand("up", "-d", name))
		}
	}
	return nil
}
