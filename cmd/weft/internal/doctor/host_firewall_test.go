package doctor

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel/nft"
)

// hostWithUFW has ufw, an engine that leaves the firewall alone, and an IPv4 network with a published port.
func hostWithUFW() Facts {
	f := Facts{Plugins: []Plugin{{}}, Engine: &engine.Engine{}}
	f.Host.Links = []link{{Name: "wfb1", Kind: "bridge", Ours: true}}
	f.Host.Forward = []nft.Forward{{Program: "iptables-nft", Denies: true, UFW: []string{"-N ufw-user-input"}}}
	f.Plugins[0].Networks = []status.Network{{ID: netA, Mode: "bridge", Link: "wfb1"}}
	port := status.Port{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.MustParseAddrPort("10.7.0.2:80")}
	f.Plugins[0].Endpoints = []status.Endpoint{{Network: netA, Ports: []status.Port{port}}}
	return f
}

func TestPortsOpenDespiteHostFirewallAreReported(t *testing.T) {
	const bypassed = "weft network update aaaaaaaaaaaa -o host_firewall=true"
	only := func(c hostinfo.Chain) func(*Facts) {
		return func(f *Facts) {
			f.Host.Forward = nil
			f.Host.Chains = []hostinfo.Chain{c}
		}
	}
	for _, c := range []struct {
		name          string
		without, with string // the finding without and with host_firewall, or "" for none
		change        func(*Facts)
	}{
		{"ufw", bypassed, "", func(*Facts) {}},
		{"ufw allows routed", bypassed, "ufw default deny routed", func(f *Facts) { f.Host.Forward[0].Denies = false }},
		{"no firewall", "", "drop forwarded packets", func(f *Facts) { f.Host.Forward = nil }},
		{"engine with iptables", "", "", func(f *Facts) { f.Host.Forward[0].Engine = true }},
		{"engine with nftables", "", "", func(f *Facts) { f.Backend = "nftables" }},
		{"engine's rules are left over", bypassed, "", func(f *Facts) {
			f.Host.Forward[0].Engine = true
			f.EngineConfig.IPTables.Off = true
		}},
		{"engine's rules are flushed", "", "", func(f *Facts) { f.EngineConfigError = "" }},
		{"engine is down", "", "", func(f *Facts) { f.Engine = nil }},
		{"closed by a policy", "", "", func(f *Facts) { f.Plugins[0].Policies = map[string]string{netA: "policy=closed"} }},
		{"existing bridge", "plain bridge network", "", func(f *Facts) { f.Host.Links[0].Ours = false }},
		{"nftables", bypassed, "", only(hostinfo.Chain{Table: "inet filter", Passes: true})},
		{"other family", "", "over IPv4", only(hostinfo.Chain{Table: "ip6 own", Passes: true})},
		{"firewalld", bypassed, "direct rules", only(hostinfo.Chain{Table: "inet firewalld", AcceptsDNAT: true})},
	} {
		for option, want := range map[string]string{"": c.without, "true": c.with} {
			f := hostWithUFW()
			f.Plugins[0].Networks[0].Options = map[string]string{"host_firewall": option}
			f.EngineConfigError = "unreadable" // so the rules tell what the engine does
			c.change(&f)
			if list := checkHostFirewall(f); (len(list) > 0) != (want != "") || !strings.Contains(fmt.Sprint(list), want) {
				t.Errorf("%s, host_firewall=%s: found %v, want %q", c.name, option, list, want)
			}
		}
	}
}

// With ip6tables on, Docker 20.10 drops forwarded IPv6 packets, but has no rules in FORWARD until one of its own networks
// has IPv6.
func TestOlderEngineWithIP6TablesOnManagesIPv6Firewall(t *testing.T) {
	f := hostWithUFW()
	f.Engine.Version = "20.10.24"
	f.Host.Forward = []nft.Forward{{Program: "ip6tables-nft", Denies: true}}
	if f.firewallOf(record.IPv6).managed {
		t.Error("the engine counts as managing ip6tables without the setting")
	}
	f.EngineConfig.IP6Tables.On = true
	if !f.firewallOf(record.IPv6).managed {
		t.Error("the engine counts as leaving ip6tables alone despite the setting")
	}
}

func TestClosedIPv6ForwardChainMattersOnlyWithIPv6Networks(t *testing.T) {
	f := hostWithUFW()
	f.Host.Forward = []nft.Forward{{Program: "ip6tables-nft", Closed: true}}
	if list := checkForwardChains(f); len(list) != 0 {
		t.Errorf("without IPv6: %v", list)
	}
	f.Plugins[0].Networks[0].Subnets = []status.Subnet{{Pool: netip.MustParsePrefix("fd00:7::/64")}}
	if list := checkForwardChains(f); len(list) != 1 {
		t.Errorf("with IPv6: %v", list)
	}
}
