package project

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/dockerversion"
	"github.com/weftnet/weft/internal/engine"
)

// Grants returns the values of allowed_addresses that the services need on weft. The user has to agree to them.
func (p *Plan) Grants() []compare.Grant { return p.grants }

// readSenders finds the services that use other addresses than their own on Docker's bridges.
func (p *Plan) readSenders(ctx context.Context) {
	if p.options.Undo {
		return
	}
	scope := p.scope()
	for _, name := range scope.Networks {
		senders, err := scope.Senders(ctx, p.attached(), name, p.networks[name])
		if err != nil {
			p.notef("Warning: %v", err)
		}
		for _, s := range senders {
			p.addSender(s)
		}
	}
}

// addSender names a sender after its service, and merges the replicas, because they share their options.
func (p *Plan) addSender(s compare.Sender) {
	if at := slices.IndexFunc(p.containers, func(c engine.Container) bool { return c.Name == s.Service }); at >= 0 {
		s.Service = p.containers[at].Service
	}
	at := slices.IndexFunc(p.senders, func(other compare.Sender) bool { return other.Service == s.Service && other.Network == s.Network })
	if at < 0 {
		p.senders = append(p.senders, s)
		return
	}
	p.senders[at].Added = append(p.senders[at].Added, s.Added...)
	p.senders[at].Routed = append(p.senders[at].Routed, s.Routed...)
}

// addedAddressIn returns a service that has added an address of a subnet to its interface, or "".
func (p *Plan) addedAddressIn(subnet netip.Prefix) string {
	for _, s := range p.senders {
		if slices.ContainsFunc(s.Added, subnet.Overlaps) {
			return s.Service
		}
	}
	return ""
}

// planAllowedAddresses adds allowed_addresses to the override, for the senders on the bridges that move to weft.
func (p *Plan) planAllowedAddresses() error {
	before, after := p.networksBefore(), p.networksAfter(p.added)
	for _, key := range sortedKeys(p.config.Networks) {
		name := p.config.networkName(key)
		if p.options.Undo || before[name].Driver != "bridge" || after[name].Driver != p.options.Driver {
			continue
		}
		for _, g := range p.grantsOn(key, after[name]) {
			p.grants = append(p.grants, g)
			if g.Obstacle != "" {
				continue
			}
			p.notes = append(p.notes, g.Note())
			p.setOnEndpoint(g.Service, key, "driver_opts", map[string]string{compare.OptionAllowedAddresses: g.Value})
		}
		p.noteStandbys(key, after[name])
	}
	if len(p.editedServices()) == 0 {
		return nil
	}
	if !p.options.InPlace {
		p.notef("If you remove or rename %s later, do that in %s too.", strings.Join(p.editedServices(), " or "), p.files.override)
	}
	return p.setOverrideText()
}

// grantsOn notes the senders on a network, and returns what their own options lack.
func (p *Plan) grantsOn(key string, n compare.Network) (list []compare.Grant) {
	for _, s := range p.senders {
		if s.Network != p.config.networkName(key) {
			continue
		}
		p.notes = append(p.notes, s.Notes()...)
		service, isService := p.config.Services[s.Service]
		if !isService || !slices.Contains(service.networks(), key) {
			list = append(list, p.grantsOfGuest(s, n)...)
			continue
		}
		g, needed := s.Grant(n, service.endpointOptions(key))
		if !needed {
			continue
		}
		g.Remedy = "write " + p.exemption(s.Service, key, fmt.Sprintf(": %q", g.Value))
		switch {
		case p.compose.lacksEndpointOptions():
			g.Obstacle = "Compose before 2.27.1 cannot give one service an option"
		case p.added[key].Driver == "":
			g.Obstacle = cmp.Or(g.Obstacle, "the project's files name weft already")
		}
		list = append(list, g)
	}
	return list
}

// grantsOfGuest returns what a sender lacks whose endpoint is not in the project's files. The user connects it again.
func (p *Plan) grantsOfGuest(s compare.Sender, n compare.Network) (list []compare.Grant) {
	for _, c := range p.attached() {
		e := c.Endpoint(s.Network)
		g, needed := s.Grant(n, e.DriverOpts)
		if !needed || !c.AttachedTo(s.Network) || c.Name != s.Service && (!p.config.owns(c) || c.Service != s.Service) {
			continue
		}
		e.DriverOpts = maps.Collect(maps.All(e.DriverOpts))
		e.DriverOpts[compare.OptionAllowedAddresses] = g.Value
		g.Obstacle = cmp.Or(g.Obstacle, "the project's files do not connect it")
		g.Remedy = "type: " + dockerCommand("network", "disconnect", s.Network, c.Name) + " && " + p.options.Docker.ConnectStep(c.Name, e).Line
		list = append(list, g)
	}
	return list
}

// noteStandbys names the services that may change their addresses, or those of a service whose namespace they share.
func (p *Plan) noteStandbys(key string, n compare.Network) {
	scope := p.scope()
	for _, name := range sortedKeys(p.config.Services) {
		s := p.config.Services[name]
		owner := name
		if provider, shared := strings.CutPrefix(s.NetworkMode, "service:"); shared {
			owner = provider
		}
		attached := p.config.Services[owner]
		mayChange := s.Privileged || compare.HasNetAdmin(s.CapAdd)
		if mayChange && slices.Contains(attached.networks(), key) && n.ChecksSources(attached.endpointOptions(key)) {
			p.notes = append(p.notes, scope.StandbyNote(name, p.exemption(owner, key, "")))
		}
	}
}

// exemption names the setting that lets a service use other addresses on a network. value follows the option's name.
func (p *Plan) exemption(service, key, value string) string {
	if p.compose.lacksEndpointOptions() {
		return fmt.Sprintf(`antispoof: "false" below networks.%s.driver_opts in your Compose file, which lets all containers there use any address`, key)
	}
	return fmt.Sprintf("%s%s below services.%s.networks.%s.driver_opts in your Compose file", compare.OptionAllowedAddresses, value, service, key)
}

// endpointOptions returns the driver_opts of a service on one of its networks.
func (s service) endpointOptions(key string) map[string]string {
	options := map[string]string{}
	for option, value := range endpointSetting[map[string]any](s, key, "driver_opts") {
		options[option] = fmt.Sprint(value)
	}
	return options
}

// lacksEndpointOptions reports whether Compose is too old for driver_opts in a service's network.
func (c compose) lacksEndpointOptions() bool {
	return dockerversion.Parse(c.version).KnownBefore(2, 27, 1)
}
