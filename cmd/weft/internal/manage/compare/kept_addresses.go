package compare

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/engine"
)

// Addresses has the addresses of containers on one network, by name.
type Addresses map[string][]netip.Addr

// addressRule is a rule of the host that tells the containers of a network apart by their addresses.
type addressRule struct {
	text   string
	subnet netip.Prefix // the network's subnet of which it names a part
}

// AddressesToKeep returns the addresses of all containers that run on a bridge network, and the rule that needs them.
// Keeping only those that it names would not do: it may name a range, or an address that is free now. It returns nil
// if no rule needs them, or if the new network may have another subnet.
func (sc Scope) AddressesToKeep(containers []engine.Container, old, now Network) (kept Addresses, rule string) {
	r, found := sc.addressRule(containers, old)
	if !found || !slices.Contains(now.Subnets(), r.subnet) {
		return nil, ""
	}
	kept = Addresses{}
	for _, c := range sc.runningOn(containers, old.Name) {
		e := c.Endpoint(old.Name)
		for _, a := range []netip.Addr{e.IPv4, e.IPv6} {
			if slices.ContainsFunc(now.Subnets(), func(subnet netip.Prefix) bool { return subnet.Contains(a) }) {
				kept[c.Name] = append(kept[c.Name], a)
			}
		}
	}
	return kept, r.text
}

// addressRule returns the first rule that names addresses which another container could get in a move.
func (sc Scope) addressRule(containers []engine.Container, n Network) (r addressRule, found bool) {
	running := sc.runningOn(containers, n.Name)
	if n.Mode() != "bridge" || len(running) == 0 {
		return r, false
	}
	var fixed []netip.Prefix
	for _, pool := range n.IPAM.Config {
		fixed = append(fixed, hostrules.ParsePrefix(pool.Gateway))
	}
	for _, c := range running {
		fixed = append(fixed, hostrules.ParsePrefix(c.Endpoint(n.Name).Gateway4))
		if sc.Undo { // The way back takes out the addresses that the move has fixed.
			continue
		}
		// Only the service's addresses count. One that is fixed in the container alone ends when Compose recreates it.
		for _, requested := range c.service.Attachments[n.Name].Addresses {
			fixed = append(fixed, hostrules.ParsePrefix(requested))
		}
	}
	for _, subnet := range n.Subnets() {
		namesPart := func(m hostrules.Match) bool {
			return m.Prefix.Bits() > subnet.Bits() && subnet.Contains(m.Prefix.Addr()) && !slices.Contains(fixed, m.Prefix)
		}
		for _, rule := range sc.Rules.List {
			if slices.ContainsFunc(rule.Matches, namesPart) {
				return addressRule{rule.Text, subnet}, true
			}
		}
	}
	return r, false
}

// runningOn returns the containers that have an address on a network.
func (sc Scope) runningOn(containers []engine.Container, network string) []member {
	return slices.DeleteFunc(sc.members(containers), func(c member) bool {
		e := c.Endpoint(network)
		return !e.IPv4.IsValid() && !e.IPv6.IsValid()
	})
}

// renumberings returns an opening for each network whose containers should keep their addresses, but will not.
func (sc Scope) renumberings(containers []engine.Container, before, after Networks) (list []Change) {
	for _, name := range sc.Moved(before, after) {
		r, found := sc.addressRule(containers, before[name])
		if !found || len(before[name].Kept) > 0 {
			continue
		}
		remedy, seen := "", map[string]bool{}
		for _, c := range sc.runningOn(containers, name) {
			e := c.Endpoint(name)
			isRequested := func(a string) bool { return r.subnet.Contains(hostrules.ParsePrefix(a).Addr()) }
			if seen[c.Service] && c.Service != "" {
				remedy = fmt.Sprintf("replicas cannot have fixed addresses, so make each replica of %s a service, or take the address out of the rule", c.Service)
				break
			}
			seen[c.Service] = true
			inSubnet := r.subnet.Contains(e.IPv4) || r.subnet.Contains(e.IPv6)
			if inSubnet && !slices.ContainsFunc(c.service.Attachments[name].Addresses, isRequested) {
				remedy = fmt.Sprintf("write the subnet %s below ipam, and give each service its present address with ipv4_address or ipv6_address", r.subnet)
			}
		}
		if remedy != "" {
			what := fmt.Sprintf("another container of %s may get an address that the rule `%s` names", name, r.text)
			list = append(list, Change{Subject: what, Text: what + "; " + remedy, Effect: Opens})
		}
	}
	return list
}

// KeptAddressesNote tells the user why the containers of a network get fixed addresses.
func KeptAddressesNote(network, rule string) string {
	return fmt.Sprintf("The containers of %s keep their addresses, because the rule `%s` names one.", network, rule)
}
