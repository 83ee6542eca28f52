package project

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// keepBridgeNames gives the new bridges names that the host's rules match.
func (p *Plan) keepBridgeNames(override map[string]network) {
	scope, before := p.scope(), p.networksBefore()
	for _, key := range sortedKeys(override) {
		if p.config.Networks[key].Options[record.OptionBridgeName] != "" {
			continue
		}
		old := before[p.config.networkName(key)]
		if p.compose.v1 && scope.NeedsBridgeName(old, compare.Network{Driver: "bridge"}) { // After a rollback, up would refuse the name.
			continue
		}
		name, note := scope.BridgeNameOnWeft(old)
		if name != "" {
			override[key].Options[record.OptionBridgeName] = name
		}
		if note != "" {
			p.notes = append(p.notes, note)
		}
	}
}

// keepAddresses gives the services their present addresses, on each network where a rule of the host names one.
func (p *Plan) keepAddresses(override map[string]network) {
	for _, key := range sortedKeys(override) {
		name := p.config.networkName(key)
		kept, rule := p.addressesToKeep(key, p.predictNetwork(key, override[key]))
		hasReplicas := func(c engine.Container) bool { return len(kept[c.Name]) > 0 && p.isReplicated(c.Service) }
		if len(kept) == 0 || slices.ContainsFunc(p.containers, hasReplicas) {
			continue
		}
		p.setKept(name, kept)
		for _, c := range p.containers {
			for _, a := range kept[c.Name] {
				s, setting := p.config.Services[c.Service], ServiceAddress{Address: a}.Key()
				if !s.isJob && slices.Contains(s.networks(), key) && endpointSetting[string](s, key, setting) == "" {
					p.setOnEndpoint(c.Service, key, setting, a.String())
				}
			}
		}
		if rule != "" {
			p.notes = append(p.notes, compare.KeptAddressesNote(name, rule))
		}
	}
}

// addressesToKeep returns the addresses that the containers need on the successor of a network. After a killed command
// of 1.4.0, those are its journal's.
func (p *Plan) addressesToKeep(key string, successor compare.Network) (kept compare.Addresses, rule string) {
	old := p.networksBefore()[p.config.networkName(key)]
	if p.earlier != nil {
		return old.Kept, ""
	}
	kept, rule = p.scope().AddressesToKeep(p.attached(), old, successor)
	if len(kept) > 0 {
		p.addSpareAddresses(kept, key, successor.Subnets())
	}
	return kept, rule
}

func (p *Plan) setKept(name string, kept compare.Addresses) {
	if n, found := p.networks[name]; found {
		n.Kept = kept
		p.networks[name] = n
	}
}

// isReplicated reports whether a service has several containers, or gets them at the next up.
func (p *Plan) isReplicated(name string) bool {
	s := p.config.Services[name]
	several := func(count any) bool { return count != nil && fmt.Sprint(count) != "1" }
	return len(p.containersOf(name)) > 1 || several(s.Scale) || several(s.Deploy.Replicas)
}

// addSpareAddresses gives addresses to the containers that do not run, such as jobs. If one started with a dynamic
// address, it could take that of a service which starts later.
func (p *Plan) addSpareAddresses(kept compare.Addresses, key string, subnets []netip.Prefix) {
	for _, c := range p.containers {
		s := p.config.Services[c.Service]
		if len(kept[c.Name]) > 0 || !slices.Contains(s.networks(), key) || p.isReplicated(c.Service) {
			continue
		}
		for _, subnet := range subnets {
			setting := ServiceAddress{Address: subnet.Addr()}.Key()
			a, err := netip.ParseAddr(endpointSetting[string](s, key, setting))
			if err != nil {
				a = p.freeAddress(kept, key, subnet)
			}
			hasFamily := slices.ContainsFunc(kept[c.Name], func(other netip.Addr) bool { return other.Is4() == a.Is4() })
			if a.IsValid() && !hasFamily {
				kept[c.Name] = append(kept[c.Name], a)
			}
		}
	}
}

// freeAddress returns the lowest address of a subnet that no container has, and that neither the project's files nor a
// rule name. It returns the zero Addr if there is none.
func (p *Plan) freeAddress(kept compare.Addresses, key string, subnet netip.Prefix) netip.Addr {
	taken := map[netip.Addr]bool{}
	for _, list := range kept {
		for _, a := range list {
			taken[a] = true
		}
	}
	name := p.config.networkName(key)
	settings := []any{p.config.Networks[key].IPAM.Config, p.networks[name].IPAM.Config}
	for _, s := range p.config.Services {
		settings = append(settings, s.Networks[key])
	}
	for _, prefix := range prefixesIn(fmt.Sprintln(settings...)) {
		taken[prefix.Addr()] = true
	}
	for _, r := range p.rules.List {
		for _, m := range r.Matches {
			taken[m.Prefix.Addr()] = true
		}
	}
	gateway := subnet.Masked().Addr().Next()
	for a := gateway.Next(); subnet.Contains(a.Next()); a = a.Next() {
		if !taken[a] {
			return a
		}
	}
	return netip.Addr{}
}
