package explain

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// The host's resolver must not learn the names that a container behind an egress gateway wants to reach.
func TestNoHostDNSLookupBehindEgressGateway(t *testing.T) {
	f := facts()
	throughVPN(&f)
	h := hoststatus.Empty()
	h.Networks = f.Networks
	e := &engine.Engine{Containers: []engine.Container{{Name: "a", Endpoints: f.From.Endpoints}}}
	e.Containers[0].State.Status = "running"
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a canceled context prevents DNS queries
	_, err := Collect(ctx, Sources{Engine: e, Hosts: []hoststatus.Host{h}}, Question{From: "a", To: "a.test", Port: 80})
	if !errors.As(err, new(QuestionError)) || !strings.Contains(err.Error(), "give an address") {
		t.Errorf("%T %[1]v", err)
	}
	h.Endpoints = []status.Endpoint{{ID: "a", Network: "n1", EgressGateway: true}}
	_, err = Collect(ctx, Sources{Engine: e, Hosts: []hoststatus.Host{h}}, Question{From: "a", To: "a.test", Port: 80})
	if err == nil || !strings.Contains(err.Error(), "this host finds no address") {
		t.Errorf("the gateway itself is not behind one, but: %v", err)
	}
}

func TestEgressGatewayFaultsGetTheirRemedy(t *testing.T) {
	for want, change := range map[string]func(*Facts){
		"routes='192.168.1.50/32 via": func(f *Facts) {
			f.To.Addr, f.From.View.Route.Error = netip.MustParseAddr("192.168.1.50"), "unreachable"
		},
		"docker restart a": func(f *Facts) { f.From.View.Route.Error = "unreachable" },
		"by design": func(f *Facts) {
			f.To.Kind = ThisHost
			f.Seen[AtHost] = []nettrace.Seen{{Family: "inet", Table: "weft", Chain: "diverted_input", Dropped: true}}
		},
		"create a network with --internal": func(f *Facts) {
			f.To.Kind, f.To.State, f.From.View.Route.Error = Container, "running", "unreachable"
		},
		"or connect it with --driver-opt group=vpn": func(f *Facts) { f.EgressGateway = Side{} },
		"check that the tunnel is up":               func(f *Facts) { throughVPN(f, "arrived", "forwarding") },
	} {
		f := facts()
		throughVPN(&f)
		change(&f)
		if a := Explain(f); !strings.Contains(a.Do, want) {
			t.Errorf("%s; %s: want %q", a.Why, a.Do, want)
		}
	}
}

func TestOnlyUnansweredFlowsWithoutNATAreStale(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(probe, old *nettrace.Flow)
		want, do string
	}{
		"tracked before NAT":    {func(_, _ *nettrace.Flow) {}, "stale-flow vpn", "--zone 1"},
		"zone set too early":    {func(probe, old *nettrace.Flow) { probe.Zone, old.Zone = 1, 1 }, "stale-flow vpn", "docker restart vpn"},
		"in the former zone":    {func(probe, _ *nettrace.Flow) { probe.Zone = 1 }, "reachable", ""},
		"a gateway without NAT": {func(probe, _ *nettrace.Flow) { probe.SourceNAT = false }, "reachable", ""},
		"masqueraded":           {func(_, old *nettrace.Flow) { old.SourceNAT = true }, "reachable", "--zone 1"},
		"answered":              {func(_, old *nettrace.Flow) { old.Replied = true }, "reachable", "--zone 1"},
		"TCP":                   {func(_, old *nettrace.Flow) { old.Proto = "tcp" }, "reachable", "--zone 1"},
	} {
		f := facts()
		throughVPN(&f)
		f.Outcome, f.Probe = nettrace.Answered, nettrace.Probe{Proto: "icmp", Port: 7}
		f.GatewayFlows = []nettrace.Flow{{Proto: "icmp", Port: 7, SourceNAT: true}, {Proto: "udp", Port: 9, At: 123}}
		c.change(&f.GatewayFlows[0], &f.GatewayFlows[1])
		if a := Explain(f); a.Minimal() != c.want || !strings.Contains(a.Do, c.do) || c.do == "" && a.Do != "" {
			t.Errorf("%s: %s; %s", name, a.Minimal(), a.Do)
		}
	}
}
