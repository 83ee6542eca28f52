package migrate

import (
	"cmp"
	"fmt"
	"slices"
)

func (p *Plan) notef(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// noteDifferences tells of the differences from Docker's drivers that concern the project, and that no probe finds.
func (p *Plan) noteDifferences(override map[string]network) {
	movingBridge := func(key string) bool {
		return override[key].Driver != "" && p.config.Networks[key].driver() == "bridge"
	}
	for _, name := range sortedKeys(p.config.Services) {
		s := p.config.Services[name]
		mayRoute := s.Privileged || slices.Contains(s.CapAdd, "NET_ADMIN") || slices.Contains(s.CapAdd, "CAP_NET_ADMIN")
		if mayRoute && slices.ContainsFunc(s.networks(), movingBridge) {
			p.notef(`If %s routes for others without NAT, its network needs antispoof: "false" in driver_opts.`, name)
		}
	}
	hasPorts := func(name string) bool {
		s := p.config.Services[name]
		byWeft := func(key string) bool {
			return movingBridge(key) && override[key].Options["egress"] == "" && !p.config.Networks[key].Internal
		}
		return len(s.Ports) > 0 && slices.ContainsFunc(s.networks(), byWeft)
	}
	if slices.ContainsFunc(sortedKeys(p.config.Services), hasPorts) {
		p.notef("weft ps will show the published ports, but docker ps will not. If a program reads them there, add --egress engine.")
	}
	p.noteEngineEgress(override)
	if p.options.HasUFW && slices.ContainsFunc(sortedKeys(override), movingBridge) {
		p.notef("If a rule of ufw names the project's subnet or bridge, adapt it afterwards: weft status networks shows the new ones.")
	}
	if p.compose.v1 {
		p.notef("For Compose 1, the definitions in %s replace those of your networks.", p.files.override)
	}
}

// noteEngineEgress tells where traffic takes another path because of egress=engine.
func (p *Plan) noteEngineEgress(override map[string]network) {
	viaEngine := func(key string) bool { return override[key].Options["egress"] == "engine" }
	onLAN := func(key string) bool {
		name := p.config.networkName(key)
		driver := cmp.Or(p.networks[name].Driver, p.config.Networks[key].Driver)
		return driver == "macvlan" || driver == "ipvlan"
	}
	for _, key := range sortedKeys(override) {
		if viaEngine(key) && p.config.Networks[key].IPv6 {
			p.notef("With egress=engine, %s loses IPv6 to the outside. To keep it, add --egress driver.", p.config.networkName(key))
		}
	}
	for _, name := range sortedKeys(p.config.Services) {
		keys := p.config.Services[name].networks()
		if slices.ContainsFunc(keys, viaEngine) && slices.ContainsFunc(keys, onLAN) {
			p.notef("With egress=engine, the default route of %s leads through its LAN network. To avoid that, add --egress driver.", name)
		}
	}
}
