package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// scope describes the project for the comparison before and after the move.
func (c config) scope(o Options, rules hostrules.Rules) compare.Scope {
	scope := compare.Scope{
		Identify: c.identify, Filter: c.filter(), Undo: o.Undo, Wait: o.Wait,
		Docker: o.Docker, Superuser: o.Superuser, Rules: rules, Engine: o.Engine, EngineErr: o.EngineErr, Endpoints: o.Endpoints,
	}
	for _, key := range sortedKeys(c.Networks) {
		scope.Networks = append(scope.Networks, c.networkName(key))
	}
	for _, name := range sortedKeys(c.Services) {
		scope.Services = append(scope.Services, c.comparedService(name))
	}
	return scope
}

func (c config) identify(k engine.Container) (replica, service string) {
	if !c.owns(k) {
		return "", ""
	}
	return replicaOf(k), k.Service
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
		Name: name, Attachments: attachments, Ports: ports, ManagesRoutes: compare.HasNetAdmin(s.CapAdd), Privileged: s.Privileged,
		PublishesOnAll: slices.ContainsFunc(s.Ports, func(p port) bool { return p.HostIP == "" }),
		PortReader:     cmp.Or(portReader(name, s), c.portReaders[name]),
	}
}

// portReader returns why a service needs Docker to know ports, or "".
func portReader(name string, s service) string {
	described := portreader.Service{Name: name, Image: s.Image, Labels: s.Labels}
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
