package project

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// keepSubnets writes down the subnets that Docker has chosen, if something names one of them. Otherwise they stay
// automatic, because Docker gives a free subnet of its pools to the next network, and a project that is down then
// cannot start. It keeps all or none, since an automatic one could take the place of a fixed one.
func (p *Plan) keepSubnets(override map[string]network) {
	before := p.networksBefore()
	chosen := map[string][]netip.Prefix{}
	reason := ""
	for _, key := range sortedKeys(override) {
		n := before[p.config.networkName(key)]
		if n.Driver != "bridge" || len(p.config.Networks[key].IPAM.Config) > 0 {
			continue
		}
		chosen[key] = n.Subnets()
		for _, subnet := range n.Subnets() {
			if user := p.subnetUser(subnet); user != "" {
				reason = fmt.Sprintf("%s refers to %s", user, subnet)
			}
		}
	}
	if reason == "" {
		return
	}
	for key, subnets := range chosen {
		n := override[key]
		for _, subnet := range subnets {
			n.IPAM.Config = append(n.IPAM.Config, map[string]any{"subnet": subnet.String()})
		}
		override[key] = n
	}
	p.notef("The subnets that Docker chose stay, because %s. If another network takes one while the project is down, up fails.", reason)
}

// ipv4Like and ipv6Like match what may be an address or a subnet in a text.
var (
	ipv4Like = lazyregexp.New(`\d+(\.\d+){3}(/\d+)?`)
	ipv6Like = lazyregexp.New(`(?i)\b[\da-f]{4}:[\da-f:]+(/\d+)?`)
)

// prefixesIn returns the addresses and subnets in a text.
func prefixesIn(text string) (list []netip.Prefix) {
	for _, word := range slices.Concat(ipv4Like().FindAllString(text, -1), ipv6Like().FindAllString(text, -1)) {
		list = append(list, hostrules.ParsePrefix(word))
	}
	return list
}

// subnetUser returns who names a subnet or a part of it, or "".
func (p *Plan) subnetUser(subnet netip.Prefix) string {
	inside := func(named netip.Prefix) bool { return hostrules.Covers(subnet, named) }
	for _, r := range p.rules.List {
		if slices.ContainsFunc(r.Matches, func(m hostrules.Match) bool { return inside(m.Prefix) }) {
			return "the rule `" + r.Text + "`"
		}
	}
	if service := p.addedAddressIn(subnet); service != "" {
		return "an address that " + service + " has added"
	}
	if guest := p.guestWithFixedAddress(subnet); guest != "" {
		return "the container " + guest
	}
	for _, c := range p.containers {
		settings := fmt.Sprint(c.Config.Env, c.Config.Cmd, c.Config.Labels, c.HostConfig.ExtraHosts, c.HostConfig.DNS, c.HostConfig.PortBindings)
		if slices.ContainsFunc(prefixesIn(settings), inside) {
			return "the service " + c.Service
		}
	}
	return ""
}

// guestWithFixedAddress returns a container from outside the project that has a fixed address in a subnet, or "".
func (p *Plan) guestWithFixedAddress(subnet netip.Prefix) string {
	for _, c := range p.guests {
		for _, e := range c.Endpoints {
			if subnet.Contains(e.IPAMConfig.IPv4()) || subnet.Contains(e.IPAMConfig.IPv6()) {
				return c.Name
			}
		}
	}
	return ""
}

// lostSubnetsNote names the subnets that the project gives up.
func lostSubnetsNote(moved []string, before, after compare.Networks) []string {
	var lost []string
	for _, name := range moved {
		for _, subnet := range before[name].Subnets() {
			if !slices.Contains(after[name].Subnets(), subnet) {
				lost = append(lost, subnet.String())
			}
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Present subnets that may change: %s. If a file such as pg_hba.conf names one, write it below ipam first.", strings.Join(lost, ", "))}
}
