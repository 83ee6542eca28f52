package compare

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// HostRoute is a static route of the host, which Linux deletes with a network's bridge. Journals store it.
type HostRoute struct {
	Network string       `json:"network"`
	To      netip.Prefix `json:"to"`
	Hops    []routeHop   `json:"hops"`
	Source  netip.Addr   `json:"source,omitzero"`
	Table   int          `json:"table,omitempty"` // 0 for main
	Metric  int          `json:"metric,omitempty"`
}

type routeHop struct {
	Via       netip.Addr `json:"via,omitzero"`
	Container string     `json:"container,omitempty"` // the container that has Via, if that address is dynamic
	Link      string     `json:"link,omitempty"`      // "" for the network's bridge
	OnLink    bool       `json:"onLink,omitempty"`
	Weight    int        `json:"weight,omitempty"`
}

// hostRouteChanges records the host's routes on the bridges that go, and returns a change for each.
func (sc Scope) hostRouteChanges(ctx context.Context, b *Baseline, containers []engine.Container, before, after Networks) (list []Change) {
	if b.HostRoutes == nil { // After a kill, only the journal has them.
		for _, name := range sc.replaced(before, after) {
			use, _ := sc.readBridgeUse(ctx, containers, name, before[name]) // Senders reports this error.
			b.HostRoutes = append(b.HostRoutes, use.staticRoutes(name, before[name].BridgeName())...)
		}
	}
	for _, r := range b.HostRoutes {
		what := fmt.Sprintf("this host loses its route to %s with the bridge of %s", r.To, r.Network)
		text := what + r.dynamicGateways() + "; afterwards, type as root: " + r.command(after[r.Network])
		list = append(list, Change{what, text, Closes})
	}
	return list
}

// staticRoutes leaves out the routes that a routing daemon adds again.
func (use bridgeUse) staticRoutes(network, bridge string) (list []HostRoute) {
	for _, r := range use.routes {
		if !r.Static {
			continue
		}
		route := HostRoute{Network: network, To: r.To, Source: r.Source, Table: r.Table, Metric: r.Metric}
		for _, path := range r.Hops {
			hop := routeHop{Via: path.Via, Link: path.Link, OnLink: path.OnLink, Weight: path.Weight}
			if path.Link == bridge {
				hop.Link = ""
				hop.Container = use.dynamicHolder(path.Via)
			}
			route.Hops = append(route.Hops, hop)
		}
		list = append(list, route)
	}
	return list
}

// dynamicHolder returns the container that has an address now, but may get another one. It returns "" if none does.
func (use bridgeUse) dynamicHolder(a netip.Addr) string {
	for _, port := range use.ports {
		if port.has(a) && !port.keeps(a) {
			return port.container
		}
	}
	return ""
}

func (r HostRoute) dynamicGateways() (text string) {
	for _, hop := range r.Hops {
		if hop.Container != "" {
			text += fmt.Sprintf(", and %s may get another address than its gateway %s", hop.Container, hop.Via)
		}
	}
	return text
}

// command returns the command that adds the route on the network n. The shell looks up what is not known before the
// move: dynamic addresses, and the ID in the bridge's name.
func (r HostRoute) command(n Network) string {
	words := []string{"ip route replace", r.To.String()}
	if r.Table != 0 {
		words = append(words, fmt.Sprint("table ", r.Table))
	}
	if r.Metric != 0 {
		words = append(words, fmt.Sprint("metric ", r.Metric))
	}
	if r.Source.IsValid() {
		words = append(words, "src", r.Source.String())
	}
	for _, hop := range r.Hops {
		if hop.Weight != 0 {
			words = append(words, "nexthop")
		}
		words = append(words, r.hopWords(hop, n)...)
		if hop.Weight != 0 {
			words = append(words, fmt.Sprint("weight ", hop.Weight))
		}
	}
	return strings.Join(words, " ")
}

func (r HostRoute) hopWords(hop routeHop, n Network) (words []string) {
	if hop.Via.IsValid() {
		words = append(words, "via")
		if hop.Via.Is6() && r.To.Addr().Is4() {
			words = append(words, "inet6")
		}
		words = append(words, r.gatewayWord(hop))
	}
	gatewayTellsLink := hop.Via.IsValid() && !hop.Via.IsLinkLocalUnicast() && inSubnets(n, hop.Via) || hop.Container != ""
	switch {
	case hop.Link != "":
		words = append(words, steps.Line("dev", hop.Link))
	case hop.OnLink || !gatewayTellsLink:
		words = append(words, r.deviceWords(n))
	}
	if hop.OnLink {
		words = append(words, "onlink")
	}
	return words
}

func inSubnets(n Network, a netip.Addr) bool {
	return slices.ContainsFunc(n.Subnets(), func(subnet netip.Prefix) bool { return subnet.Contains(a) })
}

func (r HostRoute) gatewayWord(hop routeHop) string {
	if hop.Container == "" {
		return hop.Via.String()
	}
	field := "IPAddress"
	if hop.Via.Is6() {
		field = "GlobalIPv6Address"
	}
	format := fmt.Sprintf("{{(index .NetworkSettings.Networks %q).%s}}", r.Network, field)
	return "$(" + steps.Line("docker inspect -f", format, hop.Container) + ")"
}

func (r HostRoute) deviceWords(n Network) string {
	words := steps.Line("dev", n.BridgeName())
	if n.ID != "" || n.Options[record.OptionBridgeName] != "" {
		return words
	}
	return words + "$(" + steps.Line("docker network inspect -f", `{{printf "%.12s" .Id}}`, r.Network) + ")"
}

// LostRoutes returns a line for each of the baseline's routes that the host lacks after a move or a rollback.
func (sc Scope) LostRoutes(ctx context.Context, b Baseline) (lines []string) {
	if len(b.HostRoutes) == 0 {
		return nil
	}
	networks, err := ListNetworks(ctx, sc.Docker)
	if err != nil {
		return []string{fmt.Sprintf("Warning: this host's routes were not compared: %v", err)}
	}
	for _, r := range b.HostRoutes {
		n, found := networks[r.Network]
		if !found { // The move is unfinished, and its repetition names the route.
			continue
		}
		present, _ := routesOn(ctx, n) // A route that cannot be read counts as lost, and the command does no harm.
		same := func(other nettrace.AddedRoute) bool {
			return other.To == r.To && other.Table == r.Table && other.Metric == r.Metric
		}
		if !slices.ContainsFunc(present, same) {
			lines = append(lines, fmt.Sprintf("To restore this host's route to %s, type as root: %s", r.To, r.command(n)))
		}
	}
	return lines
}
