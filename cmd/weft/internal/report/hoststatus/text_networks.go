package hoststatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// Title returns the name of a network, or its short ID.
func Title(n status.Network) string { return cmp.Or(n.Name, terminal.Short(n.ID)) }

// networkTitles returns the titles of the networks, by ID.
func (d Host) networkTitles() map[string]string {
	titles := map[string]string{}
	for _, n := range d.Networks {
		titles[n.ID] = Title(n)
	}
	return titles
}

func (d Host) networks(wide bool) [][]string {
	table := rows(d.Networks, wide, []column[status.Network]{
		{"NETWORK", false, func(n status.Network) []string { return []string{Title(n)} }},
		{"ID", true, func(n status.Network) []string { return []string{terminal.Short(n.ID)} }},
		{"MODE", false, func(n status.Network) []string { return []string{n.Mode} }},
		{"VNI", true, func(n status.Network) []string { return number(int(n.VNI), "") }},
		{"LINK", true, func(n status.Network) []string { return []string{n.Link} }},
		{"SUBNETS", false, func(n status.Network) []string {
			return each(n.Subnets, func(s status.Subnet) string { return s.Pool.String() })
		}},
		{"GATEWAYS", false, func(n status.Network) []string {
			return each(n.Subnets, func(s status.Subnet) string { return terminal.OrDash(s.Gateway) })
		}},
		{"MTU", true, func(n status.Network) []string { return number(n.MTU, "parent's") }},
		{"EGRESS", true, func(n status.Network) []string { return []string{cmp.Or(n.Options["egress"], string(n.Egress))} }},
		{"INTERNAL", true, func(n status.Network) []string { return []string{yesNo(n.Internal)} }},
		{"ENDPOINTS", false, func(n status.Network) []string { return []string{fmt.Sprint(n.Endpoints)} }},
		{"OPTIONS", false, func(n status.Network) []string {
			options := each(slices.Sorted(maps.Keys(n.Options)), func(name string) string { return name + "=" + n.Options[name] })
			if wide { // the wide table has columns for VNI and internal
				return options
			}
			if n.VNI != 0 {
				options = append(options, fmt.Sprintf("vni=%d", n.VNI))
			}
			if n.Internal {
				options = append(options, "internal")
			}
			return options
		}},
	})
	for _, f := range d.policyFindings() {
		table = append(table, []string{warning(f.Subject, f.Title, f.Remedy())})
	}
	for _, n := range d.Networks {
		if n.Warning != "" {
			table = append(table, []string{warning("network "+Title(n), n.Warning, n.Remedy)})
		}
		if n.EgressGatewayMissing {
			f := egressGatewayMissing(n)
			table = append(table, []string{warning(f.Subject, f.Detail, f.Remedy())})
		}
		if len(n.EmptyGroups) > 0 {
			table = append(table, []string{fmt.Sprintf("network %s: %s", Title(n), policy.Unused(n.EmptyGroups))})
		}
		for _, name := range slices.Sorted(maps.Keys(n.SavedPorts)) {
			ports := strings.Join(n.SavedPorts[name], ", ")
			table = append(table, []string{fmt.Sprintf("network %s: publishes %s whenever container %s runs", Title(n), ports, name)})
		}
		if n.Unchecked {
			f := antispoofUndecided(n)
			table = append(table, []string{warning(f.Subject, f.Title+": "+f.Detail, f.Remedy())})
		}
	}
	return append(table, d.savedPortsLines()...)
}
