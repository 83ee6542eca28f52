package project

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// scope describes the project for the comparison before the move. A service counts only while it has no container.
func (p *Plan) scope() compare.Scope {
	scope := p.options.Scope
	scope.Rules = p.rules
	for _, key := range sortedKeys(p.config.Networks) {
		scope.Networks = append(scope.Networks, p.config.networkName(key))
	}
	for _, c := range p.attached() {
		scope.Services = append(scope.Services, p.comparedContainer(c))
	}
	for _, name := range sortedKeys(p.config.Services) {
		isTaken := func(s compare.Service) bool { return s.Name == name }
		if len(p.containersOf(name)) == 0 && !slices.ContainsFunc(scope.Services, isTaken) {
			scope.Services = append(scope.Services, p.config.comparedService(name))
		}
	}
	return scope
}

// comparedContainer describes a container with the labels that it gets. Only the addresses in its service's files count
// as fixed, because others end when Compose recreates it.
func (p *Plan) comparedContainer(c engine.Container) compare.Service {
	if !p.config.owns(c) {
		return compare.ServiceOf(c, p.readers)
	}
	s := compare.ServiceOf(withLabels(c, p.labels[c.Service]), p.readers)
	for name, declared := range p.config.comparedService(c.Service).Attachments {
		if attachment, attached := s.Attachments[name]; attached {
			attachment.Addresses = declared.Addresses
			s.Attachments[name] = attachment
		}
	}
	return s
}

func (c config) comparedService(name string) compare.Service {
	s := c.Services[name]
	attachments := map[string]compare.Attachment{}
	for _, key := range s.networks() {
		attachments[c.networkName(key)] = compare.Attachment{
			GatewayPriority: int(endpointSetting[float64](s, key, "gw_priority")),
			InterfaceName:   s.interfaceName(key),
			Addresses:       []string{endpointSetting[string](s, key, "ipv4_address"), endpointSetting[string](s, key, "ipv6_address")},
		}
	}
	var ports []compare.DeclaredPort
	for _, p := range s.Ports {
		ports = append(ports, compare.DeclaredPort{HostIP: p.HostIP, Host: fmt.Sprint(p.Published), Container: fmt.Sprint(p.Target), Protocol: p.Protocol})
	}
	return compare.Service{
		Name: name, Project: c.Name, Attachments: attachments, Ports: ports, ManagesRoutes: compare.HasNetAdmin(s.CapAdd), Privileged: s.Privileged,
		PublishesOnAll: slices.ContainsFunc(s.Ports, func(p port) bool { return p.HostIP == "" }),
		PortReader:     portReader(name, s),
	}
}

// portReader returns why a service needs Docker to know ports, or "".
func portReader(name string, s service) string {
	described := portreader.Service{Name: name, Image: s.Image, Labels: s.Labels, Cmd: []string{fmt.Sprint(s.Command)}}
	for key, value := range s.Environment {
		if value != nil {
			described.Env = append(described.Env, key+"="+*value)
		}
	}
	return described.Reason()
}

// interfaceName returns the name that a service requests for its interface on a network, or "".
func (s service) interfaceName(key string) string {
	option, _ := endpointSetting[map[string]any](s, key, "driver_opts")[plugin.OptionIfName].(string)
	return cmp.Or(endpointSetting[string](s, key, "interface_name"), option)
}

// endpointSetting returns a setting of a service on one of its networks, or the zero value.
func endpointSetting[T any](s service, key, setting string) T {
	settings, _ := s.Networks[key].(map[string]any)
	value, _ := settings[setting].(T)
	return value
}
