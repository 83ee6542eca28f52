package project

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/optionspec"
)

// serviceGroup is the option group that a service gets on one of its networks.
type serviceGroup struct {
	section string // services or jobs
	service string
	key     string // the network's key in the project's files
	own     string // the group that only this service has
	value   string // own, and the network's default groups, which the option replaces
}

func (g serviceGroup) setting() composefile.Setting {
	return composefile.Setting{Path: []any{g.section, g.service, "networks", g.key, "driver_opts", "group"}, Value: g.value}
}

// chooseGroups returns a group for each service that has none on a network of weft. present has the engine's networks.
func (p *Plan) chooseGroups(present compare.Networks) (groups []serviceGroup, err error) {
	usable := 0
	for _, key := range sortedKeys(p.config.Networks) {
		name, n := p.config.networkName(key), p.definitionOf(key, present)
		if reason := p.whyNoGroups(n); reason != "" {
			p.notef("The network %s gets no groups: %s.", name, reason)
			continue
		}
		usable++
		chosen, err := p.groupsOn(key, n)
		if err != nil {
			return nil, err
		}
		groups = append(groups, chosen...)
	}
	if usable == 0 {
		return nil, fmt.Errorf("project %s: has no network of %s that can have a policy; to move its bridges to weft, type: %s",
			p.config.Name, p.options.Driver, p.options.migrateCommand("--in-place"))
	}
	return groups, nil
}

// definitionOf returns the driver and the options of one of the project's networks. present has the engine's networks.
func (p *Plan) definitionOf(key string, present compare.Networks) compare.Network {
	declared := p.config.Networks[key]
	if declared.external() {
		return present[p.config.networkName(key)]
	}
	return compare.Network{Driver: declared.driver(), Options: declared.Options}
}

// whyNoGroups says why a network cannot have a policy, or returns "".
func (p *Plan) whyNoGroups(n compare.Network) string {
	switch {
	case n.Driver == "":
		return "it is external, and this host does not have it"
	case strings.TrimSuffix(n.Driver, ":latest") != strings.TrimSuffix(p.options.Driver, ":latest"):
		return "its driver is " + n.Driver
	case !optionspec.Switched.Has(n.Mode()):
		return "mode " + n.Mode() + " has no policies"
	case strings.Contains(n.Options["egress"], ":"): // A new group could make a service the gateway.
		return "it has an egress gateway, and so no policy"
	}
	return ""
}

// groupsOn returns the groups for the services of one network.
func (p *Plan) groupsOn(key string, n compare.Network) (groups []serviceGroup, err error) {
	defaults, _ := policy.ParseGroups(n.Options["group"]) // Without the option, there are none.
	taken := slices.Clone(defaults)
	var ungrouped []string
	for _, name := range sortedKeys(p.config.Services) {
		s := p.config.Services[name]
		if option, grouped := s.endpointOptions(key)["group"]; grouped {
			own, _ := policy.ParseGroups(option) // The plugin reports a wrong value.
			taken = append(taken, own...)
		} else if slices.Contains(s.networks(), key) {
			ungrouped = append(ungrouped, name)
		}
	}
	for _, service := range ungrouped {
		own := freeGroup(p.groupCandidates(service, key, n), taken)
		value := strings.Join(append([]string{own}, defaults...), ",")
		if _, err := policy.ParseGroups(value); own == "" || err != nil {
			return nil, fmt.Errorf("service %s: weft cannot make a group of its name; write group: NAME below "+
				"services.%[1]s.networks.%s.driver_opts, and repeat this command", service, key)
		}
		taken = append(taken, own)
		groups = append(groups, serviceGroup{section: p.config.Services[service].section(), service: service, key: key, own: own, value: value})
	}
	return groups, nil
}

// groupCandidates returns the names for a service's group, the preferred one first. On a network that other projects
// can join, their services of the same name must not get the same rights.
func (p *Plan) groupCandidates(service, key string, n compare.Network) []string {
	qualified := asGroup(p.config.Name + "_" + service)
	isNamed := p.config.networkName(key) != p.config.Name+"_"+key
	if p.config.Networks[key].external() || isNamed || n.Mode() != "bridge" {
		return []string{qualified}
	}
	return []string{asGroup(service), qualified}
}

// asGroup spells a name of Compose as a group. With a dot, it could be taken for a site.
func asGroup(name string) string {
	return strings.Trim(strings.ReplaceAll(strings.ToLower(name), ".", "-"), "-_")
}

// freeGroup returns the first candidate that rules can name and that is not taken, or "".
func freeGroup(candidates, taken []string) string {
	for _, group := range candidates {
		if policy.IsPlainGroup(group) && !slices.Contains(taken, group) {
			return group
		}
	}
	return ""
}
