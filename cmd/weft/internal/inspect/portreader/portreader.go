// Package portreader knows the programs that read the ports of containers from Docker. Docker takes no ports from a
// network plugin, neither published nor exposed ones.
//
// Upstream: Docker 29.6.0: daemon/network.go, getEndpointPortMapInfo; moby/libnetwork#2451.
package portreader

import (
	"path"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// proxyImages are the images of reverse proxies that read the ports of containers from Docker.
var proxyImages = []string{"traefik", "nginx-proxy", "docker-gen"}

// Service is a container, or a service of Compose.
type Service struct {
	Name, Image string
	Labels      map[string]string
	Cmd         []string
	Env         []string // NAME=VALUE
}

// ServiceOf describes a container.
func ServiceOf(c engine.Container) Service {
	return Service{Name: c.Name, Image: c.Config.Image, Labels: c.Config.Labels, Cmd: c.Config.Cmd, Env: c.Config.Env}
}

func (s Service) hasVariable(name string) bool {
	return slices.ContainsFunc(s.Env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
}

// Reason returns why a service needs Docker to know ports, or "". The proxy may be in another project.
func (s Service) Reason() string {
	switch {
	case slices.Contains(proxyImages, imageName(s.Image)) && !s.servesOnlyLabeled():
		return "the service " + s.Name + " reads ports from Docker"
	case s.hasVariable("VIRTUAL_HOST"):
		return "nginx-proxy reads the ports of " + s.Name + " from Docker"
	case lacksTraefikPort(s.Labels):
		return "Traefik reads the ports of " + s.Name + " from Docker"
	}
	return ""
}

// imageName returns an image's name without registry, namespace, tag and digest.
func imageName(reference string) string {
	name, _, _ := strings.Cut(path.Base(reference), "@")
	name, _, _ = strings.Cut(name, ":")
	return name
}
