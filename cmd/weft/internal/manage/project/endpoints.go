package project

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// movedContainers returns the containers with their order, and with the endpoints that Compose would give new ones.
func (p *Plan) movedContainers(after config) (list []move.Container, err error) {
	for _, c := range p.attached() {
		settings := p.orderOf(c)
		settings.Wanted = map[string]engine.Endpoint{}
		for _, key := range p.movingKeys() {
			name := p.config.networkName(key)
			e := c.Endpoint(name)
			switch s := after.Services[c.Service]; {
			case p.config.owns(c) && slices.Contains(s.networks(), key) && (c.AttachedTo(name) || p.lostNames(key)):
				e = s.endpoint(key, c, e)
			case !c.AttachedTo(name):
				continue
			}
			if err := p.predictNetwork(key, p.added[key]).CheckEndpointOptions(e.DriverOpts); err != nil && !p.options.Undo {
				return nil, fmt.Errorf("container %s, driver_opts of the network %s: %w", c.Name, key, err)
			}
			settings.Wanted[name] = e
		}
		list = append(list, move.Container{Container: c, Settings: settings})
	}
	return list, nil
}

// endpoint returns a container's endpoint with the service's settings for a network. The present one may have lost
// them all, because Compose has replaced the network by itself.
func (s service) endpoint(key string, c engine.Container, present engine.Endpoint) engine.Endpoint {
	e := present
	e.IPAMConfig = engine.FixedAddresses{
		IPv4Address:  endpointSetting[string](s, key, "ipv4_address"),
		IPv6Address:  endpointSetting[string](s, key, "ipv6_address"),
		LinkLocalIPs: s.endpointList(key, "link_local_ips"),
	}
	e.Aliases = slices.Clone(e.Aliases)
	for _, alias := range append(s.endpointList(key, "aliases"), c.Service) {
		if !slices.Contains(e.Aliases, alias) {
			e.Aliases = append(e.Aliases, alias)
		}
	}
	e.GwPriority = cmp.Or(e.GwPriority, int(endpointSetting[float64](s, key, "gw_priority")))
	e.DriverOpts = s.endpointOptions(key)
	if name := s.interfaceName(key); name != "" {
		e.DriverOpts[plugin.OptionIfName] = name
	}
	for option, value := range present.DriverOpts { // Docker adds some of its own, such as sysctls.
		if strings.HasPrefix(option, plugin.OptionPrefix) {
			e.DriverOpts[option] = value
		}
	}
	return e
}

func (s service) endpointList(key, setting string) (list []string) {
	for _, value := range endpointSetting[[]any](s, key, setting) {
		list = append(list, unescaped(fmt.Sprint(value)))
	}
	return list
}

// orderOf returns when a container stops and starts. It waits for no health check that has failed before the move.
func (p *Plan) orderOf(c engine.Container) (settings move.Settings) {
	if !p.config.owns(c) {
		return settings
	}
	settings.Stage = p.config.depth(c.Service, map[string]int{})
	through := []string{c.Service} // A service inherits the dependencies of those that do not run, such as jobs.
	for i := 0; i < len(through); i++ {
		for name, d := range p.config.Services[through[i]].DependsOn {
			running := slices.DeleteFunc(p.containersOf(name), func(other engine.Container) bool { return !other.State.Running })
			if len(running) == 0 && !slices.Contains(through, name) {
				through = append(through, name)
			}
			for _, other := range running {
				if d.Condition == "service_healthy" && !p.wasUnhealthy(other) {
					settings.Awaits = append(settings.Awaits, other.ID)
				}
			}
		}
	}
	return settings
}

// depth returns the length of the longest chain of services that a service depends on. Compose refuses cycles.
func (c config) depth(name string, known map[string]int) int {
	if depth, found := known[name]; found {
		return depth
	}
	known[name] = 0
	s := c.Services[name]
	for _, other := range slices.AppendSeq(s.providers(), maps.Keys(s.DependsOn)) {
		known[name] = max(known[name], c.depth(other, known)+1)
	}
	return known[name]
}

func (p *Plan) wasUnhealthy(c engine.Container) bool {
	if p.earlier != nil {
		return slices.Contains(p.earlier.Unhealthy, replicaOf(c))
	}
	return c.State.Health.Status == "unhealthy"
}

// checkBoundVolumes refuses to stop a container whose volume stands for a directory that is gone.
func (p *Plan) checkBoundVolumes(containers []move.Container) error {
	for _, c := range containers {
		if p.earlier != nil || !c.State.Running || len(c.Wanted) == 0 {
			continue
		}
		var needs docker.StartNeeds
		for _, v := range p.config.Volumes {
			isMounted := func(m engine.Mount) bool { return m.Name == v.Name }
			if strings.Contains(v.Options["o"], "bind") && slices.ContainsFunc(c.Mounts, isMounted) {
				needs.Paths = append(needs.Paths, unescaped(v.Options["device"]))
			}
		}
		if err := needs.Check(c.Name, nil, "leave it stopped: "+dockerCommand("stop", c.Name)); err != nil {
			return err
		}
	}
	return nil
}
