package portreader

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
)

var (
	// traefikPort matches the labels with which Traefik needs no port from Docker.
	traefikPort = lazyregexp.New(`(?i)^traefik\.(port|.*\.loadbalancer\.server\.(port|url))$`)
	// traefikObject matches a label of a router or service. Its groups are the protocol, the kind, the name and the setting.
	traefikObject = lazyregexp.New(`(?i)^traefik\.(http|tcp|udp)\.(routers|services)\.([^.]+)\.(.*)`)
	// optInSetting matches the flag or variable with which Traefik ignores containers that lack traefik.enable.
	optInSetting = lazyregexp.New(`(?i)providers.docker.exposedbydefault=false`)
)

// lacksTraefikPort reports whether a container has labels for Traefik, but none with its port.
func lacksTraefikPort(labels map[string]string) bool {
	keys := slices.Collect(maps.Keys(labels))
	forTraefik := func(label string) bool { return strings.HasPrefix(label, "traefik.") }
	return slices.ContainsFunc(keys, forTraefik) && !strings.EqualFold(labels["traefik.enable"], "false") && !slices.ContainsFunc(keys, traefikPort().MatchString)
}

// traefikNeedsPorts reports whether a Traefik takes the port of a container from Docker.
func traefikNeedsPorts(traefik, c engine.Container) bool {
	optIn := slices.ContainsFunc(slices.Concat(traefik.Config.Cmd, traefik.Config.Env), optInSetting().MatchString)
	return lacksTraefikPort(c.Config.Labels) && (!optIn || c.Config.Labels["traefik.enable"] != "")
}

// traefikPortLabels returns the labels that tell Traefik a port. They keep the names of the services that the container's
// labels have, because Traefik does not choose between two services.
func traefikPortLabels(c engine.Container, port int) (labels []string) {
	services := map[string][]string{} // by protocol
	for key, value := range c.Config.Labels {
		match := traefikObject().FindStringSubmatch(key)
		if match == nil {
			continue
		}
		protocol, kind, name, setting := match[1], match[2], match[3], match[4]
		names := services[protocol]
		target := strings.TrimSuffix(value, "@docker")
		switch {
		case strings.EqualFold(kind, "services"):
			names = append(names, name)
		case strings.EqualFold(setting, "service") && !strings.Contains(target, "@"):
			names = append(names, target)
		}
		services[protocol] = names
	}
	if len(services) == 0 {
		services["http"] = nil
	}
	for protocol, names := range services {
		if len(names) == 0 {
			names = []string{strings.ReplaceAll(c.Name, ".", "-")}
		}
		for _, name := range names {
			labels = append(labels, terminal.Printable(fmt.Sprintf("traefik.%s.services.%s.loadbalancer.server.port=%d", protocol, name, port)))
		}
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}
