package suggest

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// drawContainers returns containers with both IP families on the hosts h0 and h1.
func drawContainers(t *rapid.T) (ends []connections.End) {
	groups := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"web", "api", "db", "deny", "_old", "wan"}), 0, 3, rapid.ID)
	for i := range rapid.IntRange(1, 5).Draw(t, "containers") {
		c := container(fmt.Sprint("c", i), fmt.Sprint("10.6.0.", 10+i), groups.Draw(t, "groups")...)
		c.Host = rapid.SampledFrom([]string{"h0", "h1"}).Draw(t, "host")
		twin := c
		twin.Address = netip.MustParseAddr(fmt.Sprint("fd00:6::", 10+i))
		ends = append(ends, c, twin)
	}
	return ends
}

func drawContext(t *rapid.T) (c connections.Context) {
	c.OwnDNS = rapid.Bool().Draw(t, "dns")
	switch rapid.SampledFrom([]string{"plain", "egress_allow", "routed"}).Draw(t, "kind") {
	case "egress_allow":
		c.EgressAllow = true
	case "routed":
		c.RoutedSubnets = []netip.Prefix{netip.MustParsePrefix("10.6.0.0/24"), netip.MustParsePrefix("fd00:6::/64")}
		c.SharesGroups = rapid.Bool().Draw(t, "shares groups")
	}
	return c
}

func drawList(t *rapid.T, host string, context connections.Context, containers []connections.End) connections.Network {
	others := []connections.End{
		gateway, thisHost, laptop, site, site6, nas6, end(connections.Unknown, "10.6.0.77"), end(connections.Outside, "10.6.0.78"),
		end(connections.Outside, "fd12::7"), end(connections.Outside, "64:ff9b::8.8.8.8"), end(connections.Outside, "64:ff9b::10.0.0.1"),
	}
	if rapid.Bool().Draw(t, "on-link") {
		context.OnLink = onLink
	}
	list := with(listOf(host), context)
	for range rapid.IntRange(0, 12).Draw(t, "connections") {
		from := rapid.SampledFrom(containers).Draw(t, "container")
		to := rapid.SampledFrom(slices.Concat(containers, others)).Draw(t, "other end")
		if to.Kind != connections.Gateway && rapid.Bool().Draw(t, "inbound") {
			from, to = to, from
		}
		proto := rapid.SampledFrom([]datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP, policy.ICMP, 47}).Draw(t, "protocol")
		c := worked(from, to, proto, 0)
		if slices.Contains(portProtocols, proto) {
			c.Port = rapid.SampledFrom([]uint16{1, 53, 80, 81, 443, 65535}).Draw(t, "port")
		}
		for _, e := range []*connections.End{&c.From, &c.To} {
			if e.Host == host {
				e.Host = ""
			}
		}
		list.Connections = append(list.Connections, c)
	}
	return list
}

// The test reads the suggestion back from its text, and has a Judge of its own decide.
func TestGeneratedTrafficPassesItsSuggestionAndOtherPortsDoNot(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		containers, context := drawContainers(t), drawContext(t)
		lists := []connections.Network{drawList(t, "h0", context, containers), drawList(t, "h1", context, containers)}
		network := matrix.Network{EngineEgress: rapid.Bool().Draw(t, "engine")}
		traffic := NewTraffic(network, lists[0], lists[1])
		s, err := traffic.Suggest()
		if err != nil {
			t.Fatal(err)
		}
		text := s.Comments() + s.Policy.String()
		p, err := policy.ParseFile([]byte(text))
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if context.EgressAllow && p.LimitsEgress() {
			t.Errorf("egress_allow conflicts with\n%s", text)
		}
		engineNetwork := record.Network{Options: record.Options{Egress: record.EgressEngine, Masquerade: true, Policy: p}}
		if err := mode.CheckEngineEgress(engineNetwork); network.EngineEgress && err != nil {
			t.Errorf("%v in\n%s", err, text)
		}
		if refusals := traffic.Refusals(p); len(refusals) > 0 {
			t.Errorf("trying the suggestion gives %v", refusals)
		}

		used := map[string]bool{}
		for _, c := range slices.Concat(lists[0].Connections, lists[1].Connections) {
			used[c.Service()] = true
		}
		for _, list := range lists {
			judge := connections.NewJudge(p, list.Context)
			for _, c := range list.Connections {
				if d := judge.Decide(c); !d.Allowed {
					t.Fatalf("%+v is refused by %s in\n%s", c, d.By, text)
				}
				if staysOpen(c, network, context) {
					continue
				}
				for _, proto := range portProtocols {
					for _, port := range []uint16{1, 2, 22, 79, 80, 81, 82, 65534, 65535} {
						other := c
						other.Protocol, other.Port = connections.Protocol(proto), port
						if d := judge.Decide(other); d.Allowed && !used[other.Service()] {
							t.Fatalf("%+v is allowed by %s in\n%s", other, d.By, text)
						}
					}
				}
			}
		}
	})
}

// staysOpen reports whether a network can have no policy that closes the path of a connection.
func staysOpen(c connections.Connection, n matrix.Network, context connections.Context) bool {
	leaves, enters := c.To.Zone() != "", c.From.Zone() != ""
	return n.EngineEgress && (leaves || enters) || context.EgressAllow && leaves
}
