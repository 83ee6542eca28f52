package compare

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
)

// OptionAllowedAddresses is the endpoint option that exempts source addresses from anti-spoofing.
const OptionAllowedAddresses = "allowed_addresses"

// Sender is a service that uses other source addresses than its own on a network.
type Sender struct {
	Service, Network string
	Added            []netip.Prefix // the addresses that were added to its interface
	Routed           []netip.Prefix // the destinations that the host routes through it
}

// Senders returns the services that use other addresses on a network of Docker's bridge driver. With an error, the
// list may be incomplete.
func (sc Scope) Senders(ctx context.Context, containers []engine.Container, name string, n Network) ([]Sender, error) {
	if n.Driver != "bridge" {
		return nil, nil
	}
	use, err := sc.readBridgeUse(ctx, containers, name, n)
	if err != nil {
		err = fmt.Errorf("addresses and routes that were added on %s were not read: %w", name, err)
	}
	return use.senders(name, n.BridgeName()), err
}

// senders returns the containers that use other addresses.
func (use bridgeUse) senders(network, bridge string) (list []Sender) {
	for _, port := range use.ports {
		var added, routed []netip.Prefix
		for _, a := range port.added {
			added = append(added, netip.PrefixFrom(a, a.BitLen()))
		}
		isPort := func(hop nettrace.NextHop) bool { return hop.Link == bridge && port.has(hop.Via) }
		for _, r := range use.routes {
			if slices.ContainsFunc(r.Hops, isPort) {
				routed = append(routed, r.To)
			}
		}
		if len(added)+len(routed) > 0 {
			list = append(list, Sender{Service: port.container, Network: network, Added: distinct(added), Routed: distinct(routed)})
		}
	}
	return list
}

func distinct(list []netip.Prefix) []netip.Prefix {
	return slices.Compact(slices.SortedFunc(slices.Values(list), netip.Prefix.Compare))
}

// prefixList writes prefixes as allowed_addresses takes them.
func prefixList(list []netip.Prefix) string {
	var words []string
	for _, p := range list {
		if p.IsSingleIP() {
			words = append(words, p.Addr().String())
		} else {
			words = append(words, p.String())
		}
	}
	return strings.Join(words, ",")
}

// Notes returns the lines of the plan that name the addresses.
func (s Sender) Notes() (lines []string) {
	if len(s.Added) > 0 {
		lines = append(lines, fmt.Sprintf("%s has added %s to its interface on %s. Add an address again after the move if you added it by hand.",
			s.Service, prefixList(s.Added), s.Network))
	}
	if len(s.Routed) > 0 {
		lines = append(lines, fmt.Sprintf("This host routes %s through %s on %s.", prefixList(s.Routed), s.Service, s.Network))
	}
	return lines
}

// ChecksSources reports whether weft applies anti-spoofing to an endpoint with these options on the network.
func (n Network) ChecksSources(endpointOptions map[string]string) bool {
	off := func(options map[string]string) bool {
		on, valid := input.Bool(options["antispoof"])
		return valid && !on
	}
	return !off(n.Options) && !off(endpointOptions)
}

// Grant is a value of allowed_addresses that a service needs on weft.
type Grant struct {
	Service, Network string
	Value            string         // the service's own value, followed by Missing
	Missing          []netip.Prefix // the addresses that its own value lacks
	// Obstacle says why weft does not set the option itself, or is "".
	Obstacle string
	// Remedy says what the user writes or types instead.
	Remedy string
}

// Grant returns what the sender needs on the new network, unless the options of its endpoint suffice.
func (s Sender) Grant(n Network, endpointOptions map[string]string) (g Grant, needed bool) {
	if !n.ChecksSources(endpointOptions) {
		return g, false
	}
	own := strings.TrimSpace(endpointOptions[OptionAllowedAddresses])
	allowed, _ := allowedBy(own) // An invalid value allows nothing, and makes the longer one invalid too.
	missing := slices.DeleteFunc(distinct(slices.Concat(s.Added, s.Routed)), allowed.ContainsPrefix)
	if len(missing) == 0 {
		return g, false
	}
	g = Grant{Service: s.Service, Network: s.Network, Missing: missing, Value: prefixList(missing)}
	if own != "" {
		g.Value = own + "," + g.Value
	}
	if slices.ContainsFunc(missing, isVast) {
		g.Obstacle = "allowing that lets it pose as almost any host"
	} else if _, err := allowedBy(g.Value); err != nil {
		g.Obstacle = fmt.Sprintf("the list must be corrected (%v)", err)
	}
	return g, true
}

// allowedBy parses a value of allowed_addresses. The set is empty after an error.
func allowedBy(value string) (*netipx.IPSet, error) {
	if value == "" {
		return new(netipx.IPSet), nil
	}
	options, err := record.ParseEndpointOptions(record.ModeBridge, map[string]any{OptionAllowedAddresses: value})
	if err != nil {
		return new(netipx.IPSet), err
	}
	var set netipx.IPSetBuilder
	for _, p := range options.Sender.Addrs {
		set.AddPrefix(p)
	}
	return set.IPSet()
}

// isVast reports whether a prefix is larger than the largest private range, 10.0.0.0/8 or fc00::/7. That is a default
// route, or one of the parts into which a VPN splits it.
func isVast(p netip.Prefix) bool {
	if p.Addr().Is4() {
		return p.Bits() < 8
	}
	return p.Bits() < 7
}

// Note returns the line of the plan that announces the option.
func (g Grant) Note() string {
	return fmt.Sprintf("weft drops packets from other addresses than a container's own, so %s gets %s=%s on %s.",
		g.Service, OptionAllowedAddresses, g.Value, g.Network)
}

// Loss says what happens without the option.
func (g Grant) Loss() string {
	return fmt.Sprintf("%s needs permission to send from %s", g.Service, prefixList(g.Missing))
}

// StandbyNote returns the line of the plan for a service that may use addresses which weft cannot see yet.
func (sc Scope) StandbyNote(service, remedy string) string {
	note := fmt.Sprintf("If %s takes a further address later, as a keepalived standby does, or routes for others without NAT, it needs %s.", service, remedy)
	if !sc.Superuser {
		note += " Without root, weft cannot see whether it does so now."
	}
	return note
}
