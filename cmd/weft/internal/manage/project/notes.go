package project

import (
	"fmt"
	"slices"
)

func (p *Plan) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(p.notes, note) {
		p.notes = append(p.notes, note)
	}
}

// noteDifferences tells of the differences from Docker's drivers that concern the project, and that no probe finds.
func (p *Plan) noteDifferences(override map[string]network) {
	after := p.networksAfter(override)
	for _, key := range sortedKeys(override) {
		n := p.predictNetwork(key, override[key])
		onLAN := n.Options["mode"] == "macvlan" && n.Options["parent"] != "" && !n.Internal
		if onLAN && n.Options["host_access"] == "" {
			p.notef(`As before, %s does not let this host reach its containers. To change that, first add host_access: "true" to its driver_opts.`, n.Name)
		}
	}
	hasPorts := func(name string) bool {
		s := p.config.Services[name]
		return len(s.Ports) > 0 && after[p.config.comparedService(name).GatewayNetwork(after)].Driver == p.options.Driver
	}
	if slices.ContainsFunc(sortedKeys(p.config.Services), hasPorts) {
		p.notef("`weft ps` will show the published ports, but `docker ps` will not. If a program reads them there, add --egress engine.")
	}
	if p.compose.v1 && !p.options.InPlace {
		p.notef("For Compose 1, the definitions in %s replace those of your networks.", p.files.override)
	}
}
