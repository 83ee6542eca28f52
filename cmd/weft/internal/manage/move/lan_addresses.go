package move

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/slaac"
)

// addressesLabel is the label of a network that lists the dynamic addresses which the move has made fixed ones, as
// SHORT-CONTAINER-ID=ADDRESS with spaces in between.
//
// --undo takes these addresses out again: they lie in the dynamic range, where Docker's IPAM could give them to
// another container at a boot.
const addressesLabel = "weft.migrate.addresses"

func labelEntry(m member, a netip.Addr) string { return fmt.Sprintf("%.12s=%s", m.ID, a) }

func (n network) hasFixed(m member, a netip.Addr) bool {
	return slices.Contains(strings.Fields(n.Labels[addressesLabel]), labelEntry(m, a))
}

// dynamicAddresses returns the present addresses of an endpoint that the user has not chosen.
func dynamicAddresses(e engine.Endpoint) []netip.Addr {
	return slices.DeleteFunc([]netip.Addr{e.IPv4, e.IPv6}, func(a netip.Addr) bool {
		return !a.IsValid() || e.IPAMConfig.Has(a) || slaac.IsPlaceholder(a)
	})
}

// fixAddresses lets the running containers keep their dynamic addresses, by which the LAN or the host's rules know them.
func (p *NetworkPlan) fixAddresses() {
	entries := strings.Fields(p.From.Labels[addressesLabel])
	earlier := len(entries)
	for _, m := range p.move.Members {
		if p.Updates() && p.staysByName(m.Name) {
			continue
		}
		for _, a := range dynamicAddresses(m.Endpoints[p.name()]) {
			entries = append(entries, labelEntry(m, a))
			p.notef("%s keeps %s, as if it had --ip.", m.Name, a)
		}
	}
	if len(entries) == earlier {
		return
	}
	p.To.Labels[addressesLabel] = strings.Join(entries, " ")
	if p.beforeDocker29() {
		p.notef("Before Docker 29, a recreated container loses that address, unless you give it ipv4_address or --ip.")
	}
}

// staysByName reports whether the plugin keeps a container's address for the successor of an updated network.
func (p *NetworkPlan) staysByName(container string) bool {
	from := p.From
	if keep, err := input.Duration(from.IPAM.Options["keep"]); err == nil && keep < time.Hour { // It may end during the update.
		return false
	}
	return !p.beforeDocker29() && samePlugin(from.IPAM.Driver, from.Driver) && !generatedname.Match(container)
}

// noteLANAddresses names the LAN addresses that may change at the restart, also on a container's other networks. On
// an updated network, it names any such address.
func (p *NetworkPlan) noteLANAddresses(after compare.Networks) {
	for _, c := range p.containers {
		for _, e := range c.Endpoints {
			n := after[e.NetworkName]
			staysByName := !n.BuiltIn() && !p.beforeDocker29()
			matters := onLAN(n)
			if p.Updates() && n.Name == p.name() {
				staysByName, matters = p.staysByName(c.Name), true
			}
			if !matters || staysByName {
				continue
			}
			if e.NetworkName == p.name() {
				e = p.move.endpointOn(target{network: p.To, forward: true}, p.move.memberOf(c))
			}
			for _, a := range dynamicAddresses(e) {
				p.notef("Changes: %s may get another address than %s on %s, as at any restart", c.Name, a, n.Name)
			}
		}
	}
}

// changedAddresses returns a line for each container that has another address than before, on a moved LAN, an updated
// network, or one whose addresses the host's rules name.
func (p *Plan) changedAddresses(ctx context.Context) (lines []string) {
	names := slices.DeleteFunc(p.move.networkNames(), func(name string) bool {
		return !onLAN(p.move.replacementOf(name).From.compared()) && !p.Updates() && !p.move.keepsAddresses(name)
	})
	if len(names) == 0 {
		return nil
	}
	all, err := p.listAgain(ctx)
	if err != nil {
		return []string{fmt.Sprintf("Warning: the addresses were not compared: %v", err)}
	}
	for _, c := range all {
		for _, name := range names {
			old, now := p.move.memberOf(c).Endpoints[name], c.Endpoint(name)
			for _, pair := range [][2]netip.Addr{{now.IPv4, old.IPv4}, {now.IPv6, old.IPv6}} {
				if pair[0].IsValid() && pair[1].IsValid() && pair[0] != pair[1] {
					lines = append(lines, fmt.Sprintf("%s now has %s instead of %s.", c.Name, pair[0], pair[1]))
				}
			}
		}
	}
	return lines
}
