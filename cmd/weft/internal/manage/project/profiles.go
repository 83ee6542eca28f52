package project

import (
	"slices"

	"github.com/weftnet/weft/internal/engine"
)

// No label says with which profiles a project was started, so its containers tell.

func (p *Plan) profiles() []string { return profilesInUse(p.config.Services, p.containers) }

// profilesInUse returns a profile of each service in use that has any.
func profilesInUse(defined map[string]service, containers []engine.Container) (profiles []string) {
	for _, name := range servicesOf(defined, containers) {
		if s := defined[name]; len(s.Profiles) > 0 && !s.hasOneOf(profiles) {
			profiles = append(profiles, s.Profiles[0])
		}
	}
	slices.Sort(profiles)
	return profiles
}

// servicesOf returns the services that have containers, and those that they depend on.
func servicesOf(defined map[string]service, containers []engine.Container) (services []string) {
	for _, c := range containers {
		services = append(services, c.Service)
	}
	for i := 0; i < len(services); i++ {
		for _, name := range sortedKeys(defined[services[i]].DependsOn) {
			if !slices.Contains(services, name) {
				services = append(services, name)
			}
		}
	}
	return services
}

// servicesToName returns the services that up must name, so that [profilesInUse] start no further one. It returns nil
// if they have no further one.
func servicesToName(defined map[string]service, containers []engine.Container) (names []string) {
	inUse := servicesOf(defined, containers)
	profiles := profilesInUse(defined, containers)
	needed := false
	for _, name := range sortedKeys(defined) {
		switch s := defined[name]; {
		case s.isJob:
		case len(s.Profiles) == 0 || slices.Contains(inUse, name):
			names = append(names, name)
		case s.hasOneOf(profiles):
			needed = true
		}
	}
	if !needed {
		return nil
	}
	return names
}

// upArguments returns the arguments with which Compose starts the services in use.
func (p *Plan) upArguments(flags ...string) []string {
	return slices.Concat([]string{"up", "-d"}, flags, servicesToName(p.config.Services, p.containers))
}

func (s service) hasOneOf(profiles []string) bool {
	return slices.ContainsFunc(s.Profiles, func(name string) bool { return slices.Contains(profiles, name) })
}
