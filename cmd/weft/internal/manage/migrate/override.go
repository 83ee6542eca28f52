package migrate

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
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

// overrideFor returns the networks of the override. Compose 1 replaces a network's definition instead of merging it,
// so it needs them whole.
func overrideFor(c config, driver string, engineEgress, whole bool) (map[string]network, error) {
	networks := map[string]network{}
	for _, key := range sortedKeys(c.Networks) {
		old := c.Networks[key]
		if !old.movable() {
			continue
		}
		added := map[string]string{}
		if old.driver() == "macvlan" {
			added["mode"] = "macvlan"
		} else if engineEgress && !old.Internal {
			added["egress"] = "engine"
		}
		merged := map[string]string{}
		maps.Copy(merged, old.Options)
		maps.Copy(merged, added)
		if err := checkOptions(merged, old.Internal); err != nil {
			return nil, fmt.Errorf("network %s, driver_opts: %w", key, err)
		}
		n := network{Options: added}
		if whole {
			n = old
			n.Options = merged
		}
		n.Driver = driver
		if old.IPAM.Driver == "" || old.IPAM.Driver == "default" {
			n.IPAM.Driver = driver
		}
		networks[key] = n
	}
	return networks, nil
}

func checkOptions(options map[string]string, internal bool) error {
	generic := map[string]any{}
	for key, value := range options {
		generic[key] = value
	}
	raw := record.RespellOptions(map[string]any{plugin.OptionGeneric: generic, plugin.OptionInternal: internal})
	n, err := record.ParseNetworkOptions(raw, []string{"bridge", "macvlan"}, "bridge")
	if err != nil || n.Mode != "bridge" {
		return err
	}
	n.MTU = 1500 // The plugin chooses the real one.
	return mode.Bridge{}.Validate(&n)
}

// keepGateways writes down the IPv4 gateways that Docker has assumed for macvlan networks. weft would take
// the host's router instead, and the host often has none in a VLAN.
func (p *Plan) keepGateways(override map[string]network) error {
	for _, key := range sortedKeys(override) {
		old, name := p.config.Networks[key], p.config.networkName(key)
		if old.driver() != "macvlan" || old.Internal {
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

// gatewayIn returns the IPv4 gateway that the project's containers have in a subnet of a network, or "".
func (p *Plan) gatewayIn(network string, subnet netip.Prefix) string {
	for _, c := range p.containers {
		gateway, err := netip.ParseAddr(c.NetworkSettings.Networks[network].Gateway)
		if err == nil && subnet.Contains(gateway) {
			return gateway.String()
		}
	}
	return ""
}

func overrideText(networks map[string]network) (string, error) {
	body, err := yaml.Marshal(map[string]any{"networks": networks})
	return withHeader(string(body)), err
}

// proxyImage matches the images of reverse proxies that ask Docker for the ports of containers.
var proxyImage = regexp.MustCompile(`^(traefik|nginx-proxy|docker-gen)($|[:@])`)

// portReader returns why the project needs Docker to know its ports, or "". The proxy may be in another project.
func portReader(c config) string {
	for _, name := range sortedKeys(c.Services) {
		if proxyImage.MatchString(path.Base(c.Services[name].Image)) {
			return "The service " + name + " reads ports from Docker"
		}
	}
	forTraefik := func(label string) bool { return strings.HasPrefix(label, "traefik.") }
	for _, name := range sortedKeys(c.Services) {
		s := c.Services[name]
		if slices.ContainsFunc(sortedKeys(s.Labels), forTraefik) && s.Labels["traefik.enable"] != "false" {
			return "Traefik reads the ports of " + name + " from Docker"
		}
		if s.Environment["VIRTUAL_HOST"] != nil {
			return "nginx-proxy reads the ports of " + name + " from Docker"
		}
	}
	return ""
}
