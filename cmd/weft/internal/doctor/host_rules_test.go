package doctor

import (
	"context"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// factsWithBypassedRule returns a host with one bridge network, and a rule that exempts it only from Docker's NAT.
func factsWithBypassedRule() Facts {
	const saved = "*nat\n:POSTROUTING ACCEPT [0:0]\n:DOCKER - [0:0]\n-A POSTROUTING -d 10.0.0.0/8 -j ACCEPT\n"
	f := factsWithNetworks("29.6.0", engine.Network{ID: "n1", Name: "shop"})
	f.Host.Links = []link{{Name: "wfb1", Kind: "bridge", Ours: true}}
	f.Plugins[0].Networks = []status.Network{{
		ID: "n1", Link: "wfb1", Egress: record.EgressDriver,
		Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("172.30.1.0/24")}},
	}}
	f.firewall = rulediff.Parse(hostrules.Listings{Iptables: []hostrules.IptablesListing{{Program: "iptables", Text: saved}}})
	return f
}

// With several plugins, a check runs again for each, so it must not compare by itself.
func TestCheckReportsComparisonsWithoutRepeatingThem(t *testing.T) {
	f := factsWithBypassedRule()
	f.compareNetworks(t.Context())
	f.firewall = nil
	if list := checkRuleEffects(f); len(list) != 1 || list[0].Code != health.RuleBypassed {
		t.Errorf("got %+v", list)
	}
}

func TestInterruptEndsComparisonsOfNetworks(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	f := factsWithBypassedRule()
	f.compareNetworks(ctx)
	if len(f.comparisons) != 0 {
		t.Errorf("got %+v", f.comparisons)
	}
}
