package portreader

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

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

func isTraefikLabel(key string) bool { return strings.HasPrefix(key, "traefik.") }

// HasTraefikPort reports whether labels tell Traefik a port.
func HasTraefikPort(labels map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(labels)), traefikPort().MatchString)
}

// lacksTraefikPort reports whether a container has labels for Traefik, but none with its port.
func lacksTraefikPort(labels map[string]string) bool {
	keys := slices.Collect(maps.Keys(labels))
	return slices.ContainsFunc(keys, isTraefikLabel) && !strings.EqualFold(labels["traefik.enable"], "false") && !HasTraefikPort(labels)
}

// servesOnlyLabeled reports whether a service is a Traefik that is known to ignore containers without traefik.enable.
func (s Service) servesOnlyLabeled() bool {
	return slices.ContainsFunc(slices.Concat(s.Cmd, s.Env), optInSetting().MatchString)
}

// traefikNeedsPorts reports whether a Traefik takes the port of a container with its labels from Docker.
func traefikNeedsPorts(traefik, c engine.Container) bool {
	return lacksTraefikPort(c.Config.Labels) && (!ServiceOf(traefik).servesOnlyLabeled() || c.Config.Labels["traefik.enable"] != "")
}

// TraefikOf returns the name of a Traefik that may serve a container at a port which it takes from Docker, or "". By
// default, Traefik also serves the containers without its labels that it can reach.
func (rs Readers) TraefikOf(c engine.Container) string {
	if len(portsForTraefik(c)) == 0 {
		return ""
	}
	unlabeled := !slices.ContainsFunc(slices.Collect(maps.Keys(c.Config.Labels)), isTraefikLabel)
	for _, r := range rs {
		byDefault := unlabeled && r.ID != c.ID && r.reaches(c) && !ServiceOf(r.Container).servesOnlyLabeled()
		if imageName(r.Config.Image) == "traefik" && (byDefault || traefikNeedsPorts(r.Container, c)) {
			return r.Name
		}
	}
	return ""
}

// MissingTraefikLabels returns the labels, as KEY=VALUE, that give a container the port which Traefik takes from Docker
// now. It returns none unless the container has Traefik's labels, and lacks only that.
func MissingTraefikLabels(c engine.Container) []string {
	ports := portsForTraefik(c)
	if len(ports) == 0 || !lacksTraefikPort(c.Config.Labels) {
		return nil
	}
	return traefikPortLabels(c, ports[0])
}

func portsForTraefik(c engine.Container) []int {
	return slices.Concat(exposedPorts(c, "tcp"), exposedPorts(c, "udp"))
}

// defaultTraefikService returns the name that Traefik gives the service of a container whose labels name none.
//
// Upstream: Traefik 3.5.0: pkg/provider/docker/shared.go, getServiceName.
func defaultTraefikService(c engine.Container) string {
	name := c.Name
	if c.Project.Name != "" {
		name = c.Service + "_" + c.Project.Name
	}
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) }
	return strings.Join(strings.FieldsFunc(name, isSeparator), "-")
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
			names = []string{defaultTraefikService(c)}
		}
		for _, name := range names {
			labels = append(labels, terminal.Printable(fmt.Sprintf("traefik.%s.services.%s.loadbalancer.server.port=%d", protocol, name, port)))
		}
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}
