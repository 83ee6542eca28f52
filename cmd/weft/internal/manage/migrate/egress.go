package migrate

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/plugin"
)

var (
	// proxyImage matches the images of reverse proxies that ask Docker for the ports of containers.
	proxyImage = regexp.MustCompile(`^(traefik|nginx-proxy|docker-gen)($|[:@])`)
	// traefikPort matches the labels with which Traefik needs no port from Docker.
	traefikPort = regexp.MustCompile(`(?i)^traefik\.(port|.*\.loadbalancer\.server\.(port|url))$`)
)

// portReader returns why a service needs Docker to know ports, or "". The proxy may be in another project.
func portReader(name string, s service) string {
	labels := sortedKeys(s.Labels)
	forTraefik := func(label string) bool { return strings.HasPrefix(label, "traefik.") }
	switch {
	case proxyImage.MatchString(path.Base(s.Image)):
		return "the service " + name + " reads ports from Docker"
	case s.Environment["VIRTUAL_HOST"] != nil:
		return "nginx-proxy reads the ports of " + name + " from Docker"
	case slices.ContainsFunc(labels, forTraefik) && s.Labels["traefik.enable"] != "false" && !slices.ContainsFunc(labels, traefikPort.MatchString):
		return "Traefik reads the ports of " + name + " from Docker"
	}
	return ""
}

// chooseEgress adds egress=engine to the networks that need it. If they would lose something, the user has to choose.
func (p *Plan) chooseEgress(override map[string]network) error {
	plain := p.networksAfter(override)
	reasons := p.engineEgressReasons(override, plain)
	for key := range reasons {
		override[key].Options["egress"] = "engine"
	}
	if p.options.Egress != "" {
		return nil
	}
	after := p.networksAfter(override)
	for _, key := range sortedKeys(reasons) {
		name := p.config.networkName(key)
		if losses := p.engineEgressLosses(key, plain, after); len(losses) > 0 {
			return fmt.Errorf("network %s needs egress=engine, because %s, but would lose %s; tell the proxy each port "+
				"(the label traefik.http.services.NAME.loadbalancer.server.port, or VIRTUAL_PORT), and add --egress driver",
				name, reasons[key], strings.Join(losses, ", "))
		}
		p.notef("%s gets egress=engine, because %s. Its ports and default route move to another interface, on %s.", name, reasons[key], gatewayBridge)
	}
	return nil
}

// engineEgressReasons returns why networks need egress=engine, by their keys.
func (p *Plan) engineEgressReasons(override map[string]network, plain networkSet) map[string]string {
	reasons := map[string]string{}
	for _, name := range slices.Backward(sortedKeys(p.config.Services)) {
		s := p.config.Services[name]
		reason := portReader(name, s)
		candidates := map[string]string{}
		keepsGateway := false // Docker adds its gateway bridge only to a container that has no other gateway.
		for _, key := range s.networks() {
			n := plain[p.config.networkName(key)]
			switch {
			case n.egress() != "driver":
			case override[key].Driver != "" && n.mode() == "bridge":
				candidates[key] = reason
			default:
				keepsGateway = true
			}
		}
		if p.options.Egress == "engine" || p.options.Egress == "" && reason != "" && !keepsGateway {
			maps.Copy(reasons, candidates)
		}
	}
	return reasons
}

// engineEgressLosses returns what egress=engine takes from a network. plain has the networks without that option.
func (p *Plan) engineEgressLosses(key string, plain, after networkSet) []string {
	name := p.config.networkName(key)
	losses := plain[name].egressSettings()
	old := p.networksBefore()[name]
	if len(p.lostRules(key, old, after)) > len(p.lostRules(key, old, plain)) {
		losses = append(losses, "the firewall rules for its subnet or bridge")
	}
	for _, serviceName := range sortedKeys(p.config.Services) {
		s := p.config.Services[serviceName]
		if p.config.gatewayNetwork(s, plain) != name {
			continue
		}
		next := after[p.config.gatewayNetwork(s, after)]
		chosen := s.managesRoutes() || endpointSetting[float64](s, key, "gw_priority") != 0
		if chosen || next.mode() != "bridge" || len(next.egressSettings()) > 0 {
			losses = append(losses, "the default route of "+serviceName)
		}
	}
	return losses
}

// egressSettings returns the settings of a network that Docker's gateway bridge does not share.
func (n engineNetwork) egressSettings() (list []string) {
	if n.EnableIPv6 {
		list = append(list, "IPv6 to the outside")
	}
	if !n.enabled(plugin.OptionMasquerade, true) {
		list = append(list, "enable_ip_masquerade=false")
	}
	if n.enabled(plugin.OptionInhibitIPv4, false) {
		list = append(list, "inhibit_ipv4=true")
	}
	for _, option := range []string{plugin.OptionMTU, plugin.OptionHostBinding, plugin.OptionGateway4, plugin.OptionTrusted, plugin.OptionHostIPv4} {
		if value := n.Options[option]; value != "" && value != optionDefaults[option] {
			list = append(list, shortOption(option)+"="+value)
		}
	}
	return list
}

// noteUnknownPorts names the services whose ports a proxy needs, but Docker will no longer know.
func (p *Plan) noteUnknownPorts(before, after networkSet) {
	for _, name := range sortedKeys(p.config.Services) {
		s := p.config.Services[name]
		known := func(networks networkSet) bool {
			onBridge := func(key string) bool { return networks[p.config.networkName(key)].Driver == "bridge" }
			return slices.ContainsFunc(s.networks(), onBridge) || p.config.gatewayNetwork(s, networks) == gatewayBridge
		}
		if reason := portReader(name, s); reason != "" && known(before) && !known(after) {
			p.notef("Tell the proxy each port, by label or VIRTUAL_PORT: %s, which will no longer know them.", reason)
		}
	}
}
