package project

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/plugin"
)

// predictNetwork returns the network that Compose would create from the files and an entry of the override.
func (p *Plan) predictNetwork(key string, added network) compare.Network {
	written := p.config.Networks[key]
	n := compare.Network{Name: p.config.networkName(key), Driver: cmp.Or(added.Driver, written.driver()), Internal: written.Internal}
	n.DefaultsUnknown = n.Driver == "bridge" && p.options.EngineErr != nil
	n.Options = map[string]string{}
	maps.Copy(n.Options, p.options.Engine.NetworkOptions[n.Driver])
	maps.Copy(n.Options, written.Options)
	maps.Copy(n.Options, added.Options)
	n.EnableIPv6 = written.IPv6 || n.Enabled(plugin.OptionEnableIPv6, false)
	for _, pool := range slices.Concat(written.IPAM.Config, added.IPAM.Config) {
		subnet, _ := pool["subnet"].(string)
		gateway, _ := pool["gateway"].(string)
		n.IPAM.Config = append(n.IPAM.Config, compare.Pool{Subnet: subnet, Gateway: gateway})
	}
	return n
}

// networksBefore returns the engine's networks before the move. One that the project lacks is as up would create it.
func (p *Plan) networksBefore() compare.Networks {
	before := maps.Collect(maps.All(p.networks))
	if p.earlier != nil {
		maps.Copy(before, p.earlier.Baseline.Networks)
	}
	for key := range p.config.Networks {
		name := p.config.networkName(key)
		if _, found := before[name]; !found {
			before[name] = p.predictNetwork(key, network{})
		}
	}
	return before
}

// networksAfter predicts the engine's networks after the move.
func (p *Plan) networksAfter(override map[string]network) compare.Networks {
	after := p.networksBefore()
	for key := range p.config.Networks {
		name := p.config.networkName(key)
		if override[key].Driver != "" || slices.Contains(p.moving, name) {
			after[name] = p.predictNetwork(key, override[key])
		}
	}
	return after
}
